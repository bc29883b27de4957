package engine

import (
	"cmp"
	"slices"

	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store/driver"
)

// MergeWrite adds a later write of an entity to an earlier one.
func MergeWrite(earlier *driver.Write, later driver.Write) {
	earlier.Events = append(earlier.Events, later.Events...)
	earlier.Results = append(earlier.Results, later.Results...)
	earlier.Mail.Merge(later.Mail)
	earlier.Entries = mergeEntries(earlier.Entries, later.Entries)
	earlier.Prune = max(earlier.Prune, later.Prune)
	earlier.EmptyInbox = earlier.EmptyInbox || later.EmptyInbox
	earlier.Snapshot = cmp.Or(later.Snapshot, earlier.Snapshot)
	for _, name := range later.Revoked {
		if !slices.Contains(earlier.Revoked, name) {
			earlier.Revoked = append(earlier.Revoked, name)
		}
	}
}

// SplitOutbox separates the messages of an outbox from its reminders. Any write of a commit can store a message,
// but only an entity's own write can store its reminder.
func SplitOutbox(outbox []driver.Message) (messages, reminders []driver.Message) {
	for _, m := range outbox {
		if m.Reminder == "" {
			messages = append(messages, m)
		} else {
			reminders = append(reminders, m)
		}
	}
	return messages, reminders
}

// WriteSize returns what a command's write counts for in a batch, without its reply.
func WriteSize(w *driver.Write) int {
	bytes := rowCost
	if w.Snapshot != nil {
		bytes += len(w.Snapshot.Data)
	}
	for i := range w.Events {
		bytes += rowCost + len(w.Events[i].Data)
	}
	for i := range w.Mail.Outbox {
		bytes += inbox.Size(&w.Mail.Outbox[i])
	}
	return bytes + entryBytes(w.Entries)
}

// resultIn returns the zero Result if w has none with the key.
func resultIn(w *driver.Write, key string) driver.Result {
	for _, r := range w.Results {
		if r.Key == key {
			return r
		}
	}
	return driver.Result{}
}

// mergeEntries changes the index entries of earlier commands to include those of a later one.
func mergeEntries(earlier, later []driver.IndexEntries) []driver.IndexEntries {
	for _, e := range later {
		i := slices.IndexFunc(earlier, func(old driver.IndexEntries) bool { return old.Index == e.Index })
		switch {
		case i < 0:
			earlier = append(earlier, e)
		case e.ValueOnly:
			earlier[i].Value = e.Value
		default:
			earlier[i] = e
		}
	}
	return earlier
}

// entryBytes returns what index entries count for in a batch.
func entryBytes(entries []driver.IndexEntries) (bytes int) {
	for _, e := range entries {
		bytes += rowCost + len(e.Value)
		for _, key := range e.Keys {
			bytes += rowCost + len(key) + len(e.Value)
		}
	}
	return bytes
}
