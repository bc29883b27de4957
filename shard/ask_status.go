package shard

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

// statusEvery is the interval between two scans of the open asks. An ask is reported from its
// second scan on, so quick ones cost no frame.
const statusEvery = 25 * time.Millisecond

// openAsks follows the asks that other nodes have sent here. It reports to their senders whether
// they are queued or running, and applies the senders' cancellations. Its lock is a leaf.
type openAsks struct {
	any atomic.Bool // a scan is needed

	mu        sync.Mutex
	added     []openAsk
	cancelled map[askKey]bool

	// Owned by the control loop.
	known, spare []openAsk
	scanAt       time.Time
}

type openAsk struct {
	host     *host
	receipt  *receipt
	reported askstate.Stage
	overtime int // the scans since its handler has returned; see age
}

type askKey struct {
	sender troupe.ID
	shard  int
	number uint64
}

func (a openAsk) ended() bool {
	return a.receipt.ask.answered.Load() || a.receipt.ask.tracker.Stage() == askstate.StageNoReply || a.host.gone.Load() || a.receipt.ask.tracker.Abandoned()
}

// A slow ask is followed beyond its handler, because admission control must learn whether the caller has stayed for the
// reply. That reply may wait for a commit, and a cancellation may cross it. These limits are numbers of scans.
const (
	scansUntilReply = 200
	scansAfterReply = 2
)

// age counts a scan, and reports whether the ask must still be followed.
func (a *openAsk) age() (followed bool) {
	if !a.ended() {
		return true
	}
	if a.receipt.ask.answered.Load() {
		a.overtime = max(a.overtime, scansUntilReply-scansAfterReply)
	}
	a.overtime++
	return a.reported != askstate.StageUnknown && a.overtime <= scansUntilReply && !a.receipt.ask.tracker.Abandoned()
}

// add follows an ask whose sender wants reports.
func (o *openAsks) add(a openAsk) {
	o.mu.Lock()
	if len(o.added) == cap(o.added) { // most are answered by now, and still in the CPU's cache
		o.added = slices.DeleteFunc(o.added, func(a openAsk) bool { return a.receipt.ask.answered.Load() })
		o.added = slices.Grow(o.added, len(o.added)+1)
	}
	o.added = append(o.added, a)
	o.mu.Unlock()
	a.host.s.r.schedule(&o.any)
}

// cancel records a cancellation for the next scan, and reports false if limit are pending.
func (o *openAsks) cancel(key askKey, limit int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.cancelled) >= limit {
		return false
	}
	setIn(&o.cancelled, key, true)
	return true
}

// wake returns the time of the next scan, or zero. A long list is scanned less often.
func (o *openAsks) wake() time.Time {
	return soon(&o.scanAt, o.any.Load(), statusEvery+time.Duration(len(o.known))*5*time.Microsecond)
}

func (o *openAsks) scan() {
	o.scanAt = time.Time{}
	o.any.Store(false)
	o.mu.Lock()
	added, cancelled := o.added, o.cancelled
	o.added, o.cancelled = o.spare, nil
	o.mu.Unlock()

	type report struct {
		to   *inbound
		kind byte
	}
	reports := map[report][]uint64{}
	kept := o.known[:0]
	for _, a := range o.known {
		followed := a.age()
		if !followed {
			continue
		}
		from := a.receipt.from
		if cancelled[askKey{from.sender, from.s.number, a.receipt.number}] {
			a.receipt.ask.tracker.Abandon()
		}
		stage, kind := askstate.StageQueued, envelope.Queued
		if a.receipt.ask.tracker.Started() {
			stage, kind = askstate.StageRunning, envelope.Running
		}
		if stage != a.reported && a.overtime == 0 {
			a.reported = stage
			reports[report{from, kind}] = append(reports[report{from, kind}], a.receipt.number)
		}
		kept = append(kept, a)
	}
	clear(o.known[len(kept):])
	for r, numbers := range reports { // any order: each goes to its own sender and shard
		r.to.s.sendStatus(r.to.sender, r.kind, numbers...)
	}
	o.known = append(kept, slices.DeleteFunc(added, openAsk.ended)...)
	clear(added)
	o.spare = added[:0]
	if len(o.known) > 0 {
		o.any.Store(true)
	}
}
