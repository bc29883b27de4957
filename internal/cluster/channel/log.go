package channel

import (
	"slices"
	"time"
)

// A log holds a channel's batches from their first record until their acknowledgement.
//
// All batches lie in one buffer, in the form in which they are sent, so a record is copied once
// and a batch allocates nothing. The invariant is head <= next <= open <= len(buffer).
type log struct {
	reserve int // the bytes at the start of each batch for the headers of the port and the frame

	buffer []byte
	head   int // where the first unacknowledged batch starts
	next   int // where the first batch starts that has not been sent in this round
	open   int // where the batch starts that still takes entries; len(buffer) if there is none

	sealed []sealedBatch // the complete batches; the first has the number acked+1
	sent   int           // how many of them have been sent in this round
	acked  uint64
}

type sealedBatch struct {
	size int
	at   time.Time // about when it was completed; zero until stamp
}

// idleBuffer is the largest buffer that an empty log keeps.
const idleBuffer = 1 << 10

// len returns the number of unacknowledged bytes.
func (l *log) len() int { return len(l.buffer) - l.head }

// add appends one entry, and returns the number of its batch.
func (l *log) add(kind byte, head, body []byte) (batch uint64) {
	size := len(head) + len(body)
	if len(l.buffer)-l.open+size > l.reserve+maxEntry {
		l.seal()
	}
	l.grow(l.reserve + entryHeader + size)
	if l.open == len(l.buffer) {
		l.buffer = l.buffer[:l.open+l.reserve]
	}
	l.buffer = append(l.buffer, kind, byte(size), byte(size>>8))
	l.buffer = append(l.buffer, head...)
	l.buffer = append(l.buffer, body...)
	return l.acked + uint64(len(l.sealed)) + 1
}

// grow makes room for n more bytes. It reuses the space of acknowledged batches if that frees at
// least half of the buffer, which keeps the cost of moving the rest constant for each byte.
func (l *log) grow(n int) {
	if cap(l.buffer)-len(l.buffer) >= n {
		return
	}
	live := l.buffer[l.head:]
	if needed := 2 * (len(live) + n); needed > cap(l.buffer) {
		l.buffer = make([]byte, 0, needed)
	}
	l.buffer = append(l.buffer[:0], live...)
	l.head, l.next, l.open = 0, l.next-l.head, l.open-l.head
}

// seal completes the open batch, if there is one.
func (l *log) seal() {
	if size := len(l.buffer) - l.open; size > 0 {
		l.sealed = append(l.sealed, sealedBatch{size: size})
		l.open = len(l.buffer)
	}
}

// stamp records the time of the batches that lack one. add does not read the clock.
func (l *log) stamp(now time.Time) {
	for i := len(l.sealed) - 1; i >= 0 && l.sealed[i].at.IsZero(); i-- {
		l.sealed[i].at = now
	}
}

// hasUnsent reports whether a batch, open or sealed, has not been sent in this round.
func (l *log) hasUnsent() bool { return l.next < len(l.buffer) }

// lastSent returns the number of the last batch that has been sent in this round.
func (l *log) lastSent() uint64 { return l.acked + uint64(l.sent) }

// peek returns the next sealed batch to send, and when it was completed. The frame is nil if there is none.
func (l *log) peek() (frame []byte, at time.Time) {
	if l.sent == len(l.sealed) {
		return nil, time.Time{}
	}
	b := l.sealed[l.sent]
	return l.buffer[l.next : l.next+b.size], b.at
}

// advance records that the batch of peek has been sent.
func (l *log) advance() {
	l.next += l.sealed[l.sent].size
	l.sent++
}

// rewind makes all unacknowledged batches unsent.
func (l *log) rewind() { l.next, l.sent = l.head, 0 }

// acknowledge drops the batches up to a number, and reports whether there were any.
func (l *log) acknowledge(upto uint64) (progress bool) {
	if upto <= l.acked || upto-l.acked > uint64(len(l.sealed)) {
		return false
	}
	n := int(upto - l.acked)
	for _, b := range l.sealed[:n] {
		l.head += b.size
	}
	l.sealed = slices.Delete(l.sealed, 0, n)
	l.acked, l.sent, l.next = upto, max(l.sent-n, 0), max(l.next, l.head)
	if l.len() == 0 {
		l.buffer, l.head, l.next, l.open = l.buffer[:0], 0, 0, 0
	}
	return true
}

// shrink frees the memory of an empty log.
func (l *log) shrink() {
	if l.len() == 0 && cap(l.buffer) > idleBuffer {
		l.buffer, l.sealed = nil, nil
	}
}
