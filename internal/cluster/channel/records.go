package channel

import "time"

// maxRecord bounds what a peer can make this node reassemble. It is above the highest frame limit.
const maxRecord = 1<<30 + 1<<20

// A Batch yields the records of one received frame. Only one goroutine uses it, during a call of
// [Handler.Receive].
type Batch struct {
	// Waited is how long the sender had kept the batch before this transmission. A time limit in
	// one of its records is that much shorter.
	Waited time.Duration

	entries   []byte  // those that Next has not read yet
	large     *[]byte // the parts of a large record so far; it outlasts the frame
	complete  bool    // large has been returned by Next
	malformed bool
}

// Next returns the next record, which is valid until the following call, or nil at the end.
func (b *Batch) Next() []byte {
	if b.complete {
		recycle(b.large)
		b.large, b.complete = nil, false
	}
	for len(b.entries) > 0 {
		kind, data := b.cutEntry()
		switch {
		case kind == entryRecord && len(data) > 0:
			return data
		case kind == entryRecord:
		case kind == entryPart && b.addPart(data):
		case kind == entryLastPart && len(data) > 0 && b.addPart(data):
			b.complete = true
			return *b.large
		default:
			b.entries, b.large, b.malformed = nil, nil, true
		}
	}
	return nil
}

// Upcoming yields the next records of the batch without taking them. It ends before a large one.
func (b *Batch) Upcoming(yield func([]byte) bool) {
	for ahead := (Batch{entries: b.entries}); ; {
		kind, data := ahead.cutEntry()
		if kind != entryRecord || !yield(data) {
			return
		}
	}
}

// cutEntry removes the next entry. The kind is zero if the entry is cut short.
func (b *Batch) cutEntry() (kind byte, data []byte) {
	if len(b.entries) < entryHeader {
		return 0, nil
	}
	end := entryHeader + int(le.Uint16(b.entries[1:]))
	if end > len(b.entries) {
		return 0, nil
	}
	kind, data = b.entries[0], b.entries[entryHeader:end:end]
	b.entries = b.entries[end:]
	return kind, data
}

// addPart reports false if the record would become too large.
func (b *Batch) addPart(data []byte) bool {
	if b.large == nil {
		b.large = largeBuffers.Get().(*[]byte)
	}
	if needed := len(*b.large) + len(data); needed > cap(*b.large) {
		*b.large = append(make([]byte, 0, 2*needed), *b.large...)
	}
	*b.large = append(*b.large, data...)
	return len(*b.large) <= maxRecord
}
