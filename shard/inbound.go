package shard

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

// An arrival is what came with a message that its sender keeps.
type arrival struct {
	sender        troupe.ID
	number, after uint64
	repeat        bool // a former owner may have handled it
	carried       bool // the previous owner had taken it
}

// An inbound is the deduplication state for one sender and shard. It is kept until it has been sent
// to the next owner. The slot's lock guards it.
type inbound struct {
	s         *slot
	sender    troupe.ID
	member    bool      // it was one when last looked at
	used      bool      // since forgetSendersLocked has last looked at it
	keepUntil time.Time // even after it has left, because its custodians may ask
	in        window.In
	carried   uint64 // how many were sent on to the next owner

	done     []uint64 // about to be acknowledged; see ackBatch
	answered []answer // and what need not be
	answers  []answer // that may have to be given again, by number or nearly
}

// A receipt goes with a message to its entity, and comes back when that has handled it.
type receipt struct {
	*tag
	from   *inbound
	ask    *asked // of the sender; nil if it is none
	number uint64
	repeat bool
}

// Handled is called by the entity's cell.
func (t *receipt) Handled() {
	if t.ask != nil && t.ask.repeatable() && t.ask.reserved.Swap(false) {
		return // its answer confirms it, and is kept already
	}
	if r := t.from.s.r; r.acks.add(t) {
		r.acks.flush()
	}
}

// Requeued marks the message as possibly applied; see [actorhook.Deferred.Requeue].
func (t *receipt) Requeued() { t.repeat = true }

func (from *inbound) keepFor(d time.Duration) {
	from.keepUntil = timing.Later(from.keepUntil, time.Now().Add(d))
}

// newReceipt makes the receipt of a message. Only an ask of its sender is acknowledged by its reply.
func (from *inbound) newReceipt(a arrival, ask *asked) *receipt {
	if ask != nil && ask.asker != a.sender {
		ask = nil
	}
	return &receipt{from: from, ask: ask, number: a.number, repeat: a.repeat}
}

// How much is kept of the answers that one sender's asks of one shard have had.
const (
	maxAnswers = 64
	maxAnswer  = 4 << 10 // bytes of one
)

// An answer is a cached reply. The reply acknowledges its request, so the request stays open here
// for as long as the reply can be resent.
type answer struct {
	number uint64
	ask    *asked
}

// reserveAnswer reserves a cache entry before the reply exists, which saves most asks a second
// visit to the slot. This and the following methods need the slot's lock.
func (from *inbound) reserveAnswer(t *receipt) {
	if t.ask != nil && len(from.answers) < maxAnswers {
		t.ask.reserved.Store(true)
		from.answers = append(from.answers, answer{t.number, t.ask})
	}
}

// keepAnswer keeps an answer that was given, in place of the oldest if there are many.
func (from *inbound) keepAnswer(a answer) {
	if !a.ask.repeatable() {
		from.in.Handled(a.number)
		return
	}
	if a.ask.reserved.Swap(false) {
		return
	}
	if len(from.answers) == maxAnswers {
		// One that is not handled yet loses only its place, and comes here when it is.
		if oldest := from.answers[0]; !oldest.ask.reserved.Swap(false) {
			from.in.Handled(oldest.number)
		}
		from.answers = slices.Delete(from.answers, 0, 1)
	}
	from.answers = append(from.answers, a)
}

// forgetAnswers forgets those to requests that the sender does not keep any more:
// from one number up to before another.
func (from *inbound) forgetAnswers(lo, hi uint64) {
	if lo >= hi {
		return
	}
	kept := from.answers[:0]
	for _, a := range from.answers {
		if lo <= a.number && a.number < hi {
			from.in.Handled(a.number)
		} else {
			kept = append(kept, a)
		}
	}
	clear(from.answers[len(kept):])
	from.answers = kept
}

// answerAgain resends the cached replies from first to last.
func (from *inbound) answerAgain(first, last uint64) {
	for _, a := range from.answers {
		if first <= a.number && a.number <= last && a.ask.repeatable() {
			a.ask.repeat()
		}
	}
}

const (
	ackEvery         = 5 * time.Millisecond // the longest that an acknowledgement waits for others
	maxConfirmations = 256                  // in one frame
)

// ackBatchSize returns the number of handled messages that are acknowledged without waiting for
// ackEvery. A large batch has several messages of each shard, which share the shard's work; it must
// stay a small part of a sender's buffer, or the sender would wait for it.
func ackBatchSize(buffer int) int { return min(max(buffer/24, 256), 4096) }

// An ackBatch collects the receipts of handled messages, and exchanges acknowledgements with other
// nodes. mu is a leaf lock.
type ackBatch struct {
	r        *router
	size     int // see ackBatchSize
	mu       sync.Mutex
	receipts []*receipt
	other    []*receipt // the memory of the batch before

	settling sync.Mutex
	ranges   []window.Range // the memory of those of one batch
	called   atomic.Bool    // the loop knows that something waits
}

// confirmation notes what of a sender was handled, and says it; the ranges are appended.
func (from *inbound) confirmation(ranges []window.Range) (window.Confirmation, []window.Range) {
	s := from.s
	s.mu.Lock()
	from.keepFor(s.r.typ.Retry)
	for _, n := range from.done {
		from.in.Handled(n)
	}
	for _, a := range from.answered {
		from.keepAnswer(a)
	}
	s.mu.Unlock()
	c := window.Confirmation{Shard: int32(s.number)}
	first := len(ranges)
	ranges = window.Compact(ranges, from.done)
	c.Done = ranges[first:len(ranges):len(ranges)]
	clear(from.answered)
	from.done, from.answered = from.done[:0], from.answered[:0]
	return c, ranges
}

// add records a handled message and reports whether the batch is full.
func (b *ackBatch) add(t *receipt) (enough bool) {
	b.mu.Lock()
	b.receipts = append(b.receipts, t)
	n := len(b.receipts)
	b.mu.Unlock()
	b.r.schedule(&b.called)
	return n >= b.size
}

func (b *ackBatch) take() []*receipt {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.receipts
	b.receipts = b.other[:0]
	b.other = list
	return list
}

// flush sends the pending acknowledgements. The caller must hold no slot's lock.
func (b *ackBatch) flush() {
	b.settling.Lock()
	defer b.settling.Unlock()
	b.called.Store(false)
	var dirty []*inbound
	list := b.take()
	for _, t := range list {
		if len(t.from.done)+len(t.from.answered) == 0 {
			dirty = append(dirty, t.from)
		}
		if t.ask != nil && t.ask.answered.Load() { // the sender has its answer, and need not be told
			t.from.answered = append(t.from.answered, answer{t.number, t.ask})
		} else {
			t.from.done = append(t.from.done, t.number)
		}
	}
	clear(list)
	// Confirmations to one node go together, in the order of its first.
	by := map[troupe.ID][]window.Confirmation{}
	b.ranges = b.ranges[:0]
	var senders []troupe.ID
	for _, from := range dirty {
		var c window.Confirmation
		if c, b.ranges = from.confirmation(b.ranges); len(c.Done) == 0 {
			continue
		}
		if _, ok := by[from.sender]; !ok {
			senders = append(senders, from.sender)
		}
		by[from.sender] = append(by[from.sender], c)
	}
	for _, id := range senders {
		b.send(id, by[id])
	}
}

// send sends acknowledgements. The sender recovers lost ones by asking.
func (b *ackBatch) send(to troupe.ID, all []window.Confirmation) {
	if to == b.r.self {
		b.receive(to, all)
		return
	}
	for part := range slices.Chunk(all, maxConfirmations) {
		frame := window.AppendConfirmations([]byte{envelope.Confirm}, part)
		if err := b.r.port.Send(to, peerlink.Control, frame); err != nil {
			b.r.drops.Add(control.DropConfirm)
		}
	}
}

// receive applies an owner's acknowledgements. The caller must hold no slot's lock.
func (b *ackBatch) receive(from troupe.ID, all []window.Confirmation) {
	now := time.Now()
	for _, c := range all {
		if s, ok := b.r.slots.numbered(int(c.Shard)); ok {
			s.acknowledged(from, c, now)
		}
	}
}
