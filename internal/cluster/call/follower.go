package call

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/channel"
)

// An Ask is a request of another node that this node has taken. Its holder fills in the exported
// fields before it calls [Follower.Follow].
type Ask struct {
	From    *channel.Channel // on which its records go back
	Token   uint64
	Tracker askstate.Tracker

	// Answered is set when the asking node has been sent the last record about the request.
	Answered atomic.Bool

	// These belong to the Follower.
	scanned  bool           // a scan has seen it
	reported askstate.Stage // the last stage that was sent
	lingered uint8          // the scans since it was answered
}

// isOver reports whether nobody can be interested in the ask any more. One whose link has closed is
// abandoned only after its handler has returned, because its sender may have left it to a custodian.
// A node that has forwarded the ask then stops waiting for its reply.
func (a *Ask) isOver() bool {
	link := a.From.Link()
	if link.IsClosed() && !a.Answered.Load() && a.Tracker.Stage() == askstate.StageNoReply {
		a.Tracker.Abandon()
	}
	return a.Answered.Load() || a.Tracker.Abandoned() || link.HasNodeEnded()
}

const (
	// scanEvery is the interval between two scans. An ask is reported from its second scan on, so
	// a quick one costs no record.
	scanEvery = 25 * time.Millisecond
	// scanPerAsk lengthens that interval, so that a long backlog does not occupy a core.
	scanPerAsk = 5 * time.Microsecond
	// lingerScans is how long a slow ask is remembered after its reply. A cancellation may cross
	// the reply, and admission control must learn that the caller has not stayed for it.
	lingerScans = 2
	// maxCancelled bounds the cancellations that wait for the next scan.
	maxCancelled = 1 << 17
)

// A Follower reports the stage of slow asks to their nodes, which explains a timeout there, and
// applies those nodes' cancellations. The zero value is ready. It is safe for concurrent use, and
// its lock is a leaf.
//
// An ask moves from added to watched at the next scan, and on to parked when its handler has
// returned without a reply. It is forgotten in any of these places once it is over.
type Follower struct {
	mu        sync.Mutex
	added     []*Ask
	cancelled map[askKey]bool // since the last scan
	mustPurge bool            // a link has closed since the last scan
	scanning  bool            // a scan is scheduled or running

	slow atomic.Int64 // see Slow

	// These belong to the scan.
	watched    []*Ask
	parked     map[askKey]*Ask // they cost nothing until they are cancelled or purged
	purgeAbove int
}

type askKey struct {
	from  member.ID
	token uint64
}

func (a *Ask) key() askKey { return askKey{a.From.Link().Peer(), a.Token} }

// Follow adds an ask.
func (f *Follower) Follow(ask *Ask) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.added) == cap(f.added) { // most are answered by now, and still in the processor's cache
		f.added = slices.DeleteFunc(f.added, func(a *Ask) bool { return a.Answered.Load() })
		f.added = slices.Grow(f.added, len(f.added)+1)
	}
	f.added = append(f.added, ask)
	f.scheduleLocked(scanEvery)
}

// Slow returns the number of asks that were watched or parked after the last scan.
func (f *Follower) Slow() int { return int(f.slow.Load()) }

// Cancel applies a [Cancel] record at the next scan. It reports false if too many are waiting.
func (f *Follower) Cancel(from member.ID, token uint64) (accepted bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.cancelled) >= maxCancelled {
		return false
	}
	if f.cancelled == nil {
		f.cancelled = map[askKey]bool{}
	}
	f.cancelled[askKey{from, token}] = true
	f.scheduleLocked(0)
	return true
}

// LinkClosed has the parked asks of closed links abandoned.
func (f *Follower) LinkClosed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mustPurge = true
	f.scheduleLocked(0)
}

func (f *Follower) scheduleLocked(after time.Duration) {
	if !f.scanning {
		f.scanning = true
		time.AfterFunc(after, f.scan)
	}
}

func (f *Follower) scan() {
	f.mu.Lock()
	f.watched = append(f.watched, f.added...)
	clear(f.added)
	cancelled, mustPurge := f.cancelled, f.mustPurge
	f.added, f.cancelled, f.mustPurge = f.added[:0], nil, false
	f.mu.Unlock()

	if mustPurge {
		f.purge()
	}
	for key := range cancelled { // in any order
		if a := f.parked[key]; a != nil {
			a.Tracker.Abandon()
			delete(f.parked, key)
		}
	}
	f.watched = slices.DeleteFunc(f.watched, func(a *Ask) bool {
		if len(cancelled) > 0 && cancelled[a.key()] {
			a.Tracker.Abandon()
		}
		return !f.visit(a)
	})
	f.slow.Store(int64(len(f.watched) + len(f.parked)))

	f.mu.Lock()
	defer f.mu.Unlock()
	f.scanning = false
	if len(f.watched)+len(f.added)+len(f.cancelled) > 0 || f.mustPurge {
		f.scheduleLocked(scanEvery + time.Duration(len(f.watched))*scanPerAsk)
	} else {
		f.watched, f.added = nil, nil
	}
}

// visit reports a new stage, and returns whether the ask must still be watched.
func (f *Follower) visit(a *Ask) (stays bool) {
	if a.isOver() {
		a.lingered++
		return a.reported != askstate.StageUnknown && a.lingered <= lingerScans && !a.Tracker.Abandoned()
	}
	if !a.scanned {
		a.scanned = true
		return true
	}
	stage := max(a.Tracker.Stage(), askstate.StageQueued)
	if stage != a.reported {
		a.reported = stage
		Put(a.From, Stage, a.Token, []byte{byte(stage)})
	}
	if stage == askstate.StageNoReply {
		f.park(a)
	}
	return stage != askstate.StageNoReply
}

// park keeps an ask whose reply may come much later, or never. The parked asks are purged whenever
// their number has doubled, so that needs no timer.
func (f *Follower) park(a *Ask) {
	if len(f.parked) >= f.purgeAbove {
		f.purge()
	}
	if f.parked == nil {
		f.parked = map[askKey]*Ask{}
	}
	f.parked[a.key()] = a
}

func (f *Follower) purge() {
	maps.DeleteFunc(f.parked, func(_ askKey, a *Ask) bool { return a.isOver() })
	f.purgeAbove = 2*len(f.parked) + 64
}
