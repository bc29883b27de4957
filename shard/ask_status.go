package shard

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

// statusEvery is the interval between two scans of the open asks. An ask is reported from its
// second scan on, so quick ones cost no frame.
const statusEvery = 25 * time.Millisecond

// openAsks follows the asks that other nodes have sent here. It reports to their senders whether
// they are queued or running, and applies the senders' cancellations. Its lock is a leaf.
type openAsks[M any] struct {
	any atomic.Bool // a scan is needed

	mu        sync.Mutex
	added     []openAsk[M]
	cancelled map[askKey]bool

	// Owned by the control loop.
	known, spare []openAsk[M]
	scanAt       time.Time
}

type openAsk[M any] struct {
	host     *host[M]
	receipt  *receipt[M]
	tracker  actor.Tracker
	reported actor.Stage
	overtime int // the scans since its handler has returned; see age
}

type askKey struct {
	sender troupe.ID
	shard  int
	number uint64
}

func (a openAsk[M]) ended() bool {
	return a.receipt.ask.answered.Load() || a.tracker.Stage() == actor.StageNoReply || a.host.gone.Load() || a.tracker.Abandoned()
}

// A slow ask is followed beyond its handler, because admission control must learn whether the caller has stayed for the
// reply. That reply may wait for a commit, and a cancellation may cross it. These limits are numbers of scans.
const (
	scansUntilReply = 200
	scansAfterReply = 2
)

// age counts a scan, and reports whether the ask must still be followed.
func (a *openAsk[M]) age() (followed bool) {
	if !a.ended() {
		return true
	}
	if a.receipt.ask.answered.Load() {
		a.overtime = max(a.overtime, scansUntilReply-scansAfterReply)
	}
	a.overtime++
	return a.reported != actor.StageUnknown && a.overtime <= scansUntilReply && !a.tracker.Abandoned()
}

// add follows p if it is an ask whose sender understands reports.
func (o *openAsks[M]) add(h *host[M], p *message[M]) {
	if p.receipt.ask == nil || !p.receipt.ask.status {
		return
	}
	a := openAsk[M]{host: h, receipt: p.receipt, tracker: actor.Track(p.m)}
	o.mu.Lock()
	if len(o.added) == cap(o.added) { // most are answered by now, and still in the CPU's cache
		o.added = slices.DeleteFunc(o.added, func(a openAsk[M]) bool { return a.receipt.ask.answered.Load() })
		o.added = slices.Grow(o.added, len(o.added)+1)
	}
	o.added = append(o.added, a)
	o.mu.Unlock()
	if !o.any.Load() && o.any.CompareAndSwap(false, true) {
		h.s.r.control.Wake()
	}
}

// cancel records a cancellation for the next scan, and reports false if limit are pending.
func (o *openAsks[M]) cancel(key askKey, limit int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.cancelled) >= limit {
		return false
	}
	if o.cancelled == nil {
		o.cancelled = map[askKey]bool{}
	}
	o.cancelled[key] = true
	return true
}

// wake returns the time of the next scan, or zero. A long list is scanned less often.
func (o *openAsks[M]) wake() time.Time {
	return soon(&o.scanAt, o.any.Load(), statusEvery+time.Duration(len(o.known))*5*time.Microsecond)
}

func (o *openAsks[M]) scan() {
	o.scanAt = time.Time{}
	o.any.Store(false)
	o.mu.Lock()
	added, cancelled := o.added, o.cancelled
	o.added, o.cancelled = o.spare, nil
	o.mu.Unlock()

	type report struct {
		to   *inbound[M]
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
			a.tracker.Abandon()
		}
		stage, kind := actor.StageQueued, envelope.Queued
		if a.tracker.Started() {
			stage, kind = actor.StageRunning, envelope.Running
		}
		if stage != a.reported && a.overtime == 0 {
			a.reported = stage
			reports[report{from, kind}] = append(reports[report{from, kind}], a.receipt.number)
		}
		kept = append(kept, a)
	}
	clear(o.known[len(kept):])
	for r, numbers := range reports { // any order: each goes to its own sender and shard
		r.to.s.sendNumbers(r.to.sender, r.kind, numbers)
	}
	o.known = append(kept, slices.DeleteFunc(added, openAsk[M].ended)...)
	clear(added)
	o.spare = added[:0]
	if len(o.known) > 0 {
		o.any.Store(true)
	}
}
