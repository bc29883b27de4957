// Package batchsize measures the batches that a store combines.
package batchsize

import "github.com/troupe-go/troupe/store/driver"

// Of returns the bytes of the data in some writes.
func Of(writes []driver.Write) (size int) {
	for i := range writes {
		w := &writes[i]
		for _, e := range w.Events {
			size += len(e.Data)
		}
		for j := range w.Mail.Outbox {
			m := &w.Mail.Outbox[j]
			size += len(m.Entity) + len(m.Key) + len(m.Data) + len(m.Metadata)
		}
		for _, r := range w.Results {
			size += len(r.Data)
		}
		for _, e := range w.Entries {
			size += len(e.Value)
			for _, key := range e.Keys {
				size += len(key)
			}
		}
		if w.Snapshot != nil {
			size += len(w.Snapshot.Data)
		}
	}
	return size
}
