package live

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

// awaitNodes is how long an owner that finds a marker and no table waits for the nodes to report their connections.
const awaitNodes = 5 * time.Second

var errNodeGone = errors.New("the connection's node has been removed from the cluster")

// A Host is what the tables of one type need of their node.
type Host struct {
	Type     string
	Meter    *observe.Meter
	Done     <-chan struct{}
	Renewal  time.Duration // until a request is answered without news
	MaxBatch int           // bytes of pushes in one answer
	// Gone reports whether a node is down or removed.
	Gone func(member.ID) bool
	// Present has the entity call [Tables.Changed] and, after a change, [Tables.Next] and that function. It
	// returns after the commit, or reports that another node owns the entity.
	Present func(id string) (elsewhere bool, err error)
	// HostedSince returns the epoch at which this node began to host the entity's shard, or zero.
	HostedSince func(id string) driver.Epoch
}

// Tables has a table for each of a type's entities on this node that has connections. A table outlives its
// entity's incarnation. The methods are safe for concurrent use.
type Tables struct {
	host   Host
	byID   syncmap.Map // of *entry
	count  atomic.Int64
	queued atomic.Int64 // bytes of pushes
}

// An entry is a table with its lock, its timer and the runs of its presence function.
type entry struct {
	id string

	mu sync.Mutex
	table
	removed    bool
	timer      *time.Timer
	tenure     driver.Epoch // see Suspend; otherwise zero
	hosted     driver.Epoch // the latest result of Host.HostedSince
	presentAt  time.Time    // zero unless the presence function waits; see Adopt
	presenting bool         // a goroutine runs present
	failure    failure      // of that
	reached    bool         // the entity has called Changed since the last Host.Present returned
	progress   bool         // since then, so the next need not wait
	current    *step        // nil once it has failed
	batch      batch
}

func (e *entry) awaitNextBatch(done <-chan struct{}) {
	e.mu.Lock()
	pause := time.Until(e.batch.nextAt)
	e.mu.Unlock()
	if pause > 0 {
		wake.Pause(done, pause)
	}
}

// follow empties a table if another node may have owned its entity meanwhile, because connections
// may have closed there. Consecutive epochs rule that out. The nodes report the open ones again.
func (e *entry) follow(hosted driver.Epoch, now time.Time) {
	if hosted == (driver.Epoch{}) || hosted == e.hosted {
		return
	}
	consecutive := hosted == driver.Epoch{Term: e.hosted.Term, N: e.hosted.N + 1}
	e.hosted = hosted
	if !consecutive && e.connections() > 0 {
		e.empty()
		e.awaitReports(now)
	}
}

// awaitReports has the presence function run once a node has reported its connections, or none has in time.
func (e *entry) awaitReports(now time.Time) {
	e.version++
	e.presentAt = now.Add(awaitNodes)
}

// NewTables returns empty Tables.
func NewTables(h Host) *Tables { return &Tables{host: h} }

// Any reports whether an entity of the type has a table.
func (t *Tables) Any() bool { return t.count.Load() > 0 }

// Has reports whether an entity has a table.
func (t *Tables) Has(id string) bool { return t.find(id) != nil }

func (t *Tables) find(id string) *entry {
	if !t.Any() {
		return nil
	}
	found, _ := t.byID.Load(id)
	e, _ := found.(*entry)
	return e
}

// create is updateAsOwner for a table that it adds if necessary.
func (t *Tables) create(id string, f func(*entry, time.Time)) {
	for done := false; !done; {
		if !t.Has(id) {
			t.count.Add(1)
			_, existed := t.byID.LoadOrStore(id, &entry{id: id})
			if existed {
				t.count.Add(-1)
			}
		}
		done = t.updateAsOwner(id, f)
	}
}

// updateAsOwner is update for a table that may be left from an earlier ownership of its entity.
func (t *Tables) updateAsOwner(id string, f func(*entry, time.Time)) bool {
	found := t.find(id)
	if found == nil {
		return false
	}
	hosted := t.host.HostedSince(id)
	return t.update(found, func(e *entry, now time.Time) {
		e.follow(hosted, now)
		f(e, now)
	})
}

// update calls f under the lock, and then does what follows from its changes. It reports false if e is nil or removed.
func (t *Tables) update(e *entry, f func(*entry, time.Time)) bool {
	if e == nil {
		return false
	}
	e.mu.Lock()
	if e.removed {
		e.mu.Unlock()
		return false
	}
	now, before := time.Now(), e.bytes()
	f(e, now)
	t.settle(e, now)
	t.queued.Add(int64(e.bytes() - before))
	replies := e.replies
	e.replies = nil
	e.mu.Unlock()
	for _, p := range replies {
		p.reply(p.answer)
	}
	return true
}

// settle answers requests, starts the presence function, and sets the timer or removes the table. The caller
// holds the lock.
func (t *Tables) settle(e *entry, now time.Time) {
	e.drop(func(s *session) bool { return len(s.Connections) == 0 && s.expired(now, t.host.Renewal) })
	next := e.flush(now, t.host.Renewal, t.host.MaxBatch)
	if len(e.sessions) > 0 || !e.changed() || !now.Before(e.presentAt) {
		e.presentAt = time.Time{}
	}
	switch {
	case !e.presentAt.IsZero():
		next = e.presentAt
	case !e.presenting && t.needsEntity(e, now):
		e.presenting = true
		go t.present(e)
	}
	switch {
	case !next.IsZero() && e.timer == nil:
		e.timer = time.AfterFunc(next.Sub(now), func() { t.update(e, func(*entry, time.Time) {}) })
	case !next.IsZero():
		e.timer.Reset(next.Sub(now))
	case !e.changed():
		t.remove(e)
	}
}

func (t *Tables) needsEntity(e *entry, now time.Time) bool {
	return e.changed() || e.arrivals || e.needsProbe(now, t.host.Renewal)
}

func (t *Tables) remove(e *entry) {
	if e.timer != nil {
		e.timer.Stop()
	}
	e.removed = true
	t.byID.Delete(e.id)
	t.count.Add(-1)
}

// present runs the presence function until it has had the latest list. Each request for that is also a probe.
func (t *Tables) present(e *entry) {
	var presented uint64
	for failures, again := 0, true; again; {
		e.awaitNextBatch(t.host.Done)
		sent := time.Now()
		elsewhere, err := t.host.Present(e.id)
		again = false
		progress := false
		t.update(e, func(e *entry, now time.Time) {
			e.endProbe(sent, now, t.host.Renewal, e.reached)
			progress, e.progress, e.reached = e.progress, false, false
			if elsewhere || wake.IsClosed(t.host.Done) {
				e.empty()
			}
			failures++
			if e.presented > presented {
				failures, presented = 0, e.presented
			}
			e.failure.note(err)
			again = t.needsEntity(e, now)
			e.presenting = again
		})
		if again && failures > 0 && !progress {
			backOff(t.host.Done, failures)
		}
	}
}

// Serve applies a request, and calls reply once, unless it returns an error. Call it on the entity.
func (t *Tables) Serve(id string, r Request, p Policy, reply func(Answer)) (err error) {
	t.create(id, func(e *entry, now time.Time) {
		if t.host.Gone(r.Node) {
			err = errNodeGone
		} else {
			e.serve(now, r, p, rand.Uint64()|1, reply)
		}
	})
	return err
}

// Push queues a message for an entity's connections. The zero Message is a reset.
func (t *Tables) Push(id string, m Message) {
	limit := maxQueued
	if t.queued.Load() >= maxOnHost {
		limit = 0
	}
	t.update(t.find(id), func(e *entry, _ time.Time) {
		dropped := e.push(m, limit)
		t.host.Meter.DroppedPushes.Add(uint64(dropped))
	})
}

// Restart follows the start of an entity. The presence function runs again. The connections get a
// reset and are admitted again, unless the entity was suspended under the same tenure.
func (t *Tables) Restart(id string, tenure driver.Epoch) {
	t.updateAsOwner(id, func(e *entry, _ time.Time) {
		e.repeatList()
		if tenure == (driver.Epoch{}) || tenure != e.tenure {
			e.relist()
			e.push(Message{}, maxQueued)
		}
		e.tenure = driver.Epoch{}
	})
}

// Relist follows a move that has left an entity's state behind.
func (t *Tables) Relist(id string) {
	t.update(t.find(id), func(e *entry, _ time.Time) { e.relist() })
}

// Wake has an entity that has failed started again, if it has connections.
func (t *Tables) Wake(id string) {
	t.update(t.find(id), func(e *entry, _ time.Time) {
		if e.connections() > 0 {
			e.version++
		}
	})
}

// Suspend records that a durable entity has left memory after all its pushes.
func (t *Tables) Suspend(id string, tenure driver.Epoch) {
	t.update(t.find(id), func(e *entry, _ time.Time) { e.tenure = tenure })
}

// Deleted ends the connections of an entity.
func (t *Tables) Deleted(id string) {
	t.update(t.find(id), func(e *entry, _ time.Time) { e.endAll() })
}

// Adopt has the presence function run for an entity that has a marker, unless it has admitted
// connections. One that waits for admission does not count, because its refusal causes no run.
func (t *Tables) Adopt(id string) {
	t.create(id, func(e *entry, now time.Time) {
		if !e.has(isPresent) && !e.changed() {
			e.awaitReports(now)
		}
	})
}

// Changed reports whether an entity may have a [Run]. Call it on the entity.
func (t *Tables) Changed(id string) (changed bool) {
	t.update(t.find(id), func(e *entry, _ time.Time) {
		e.reached, e.current = true, nil
		changed = (e.changed() || e.arrivals) && e.presentAt.IsZero()
	})
	return changed
}

// Take removes an entity's table for its move, and has the nodes ask again. It returns nil if there is none.
func (t *Tables) Take(id string) (snapshot *Snapshot) {
	t.update(t.find(id), func(e *entry, _ time.Time) { snapshot = e.empty() })
	return snapshot
}

// Restore adds the table of an entity that has moved here.
func (t *Tables) Restore(id string, snapshot *Snapshot) {
	t.create(id, func(e *entry, now time.Time) {
		e.restore(now, snapshot)
		e.drop(func(s *session) bool { return t.host.Gone(s.Node) })
	})
}

// DropNodes removes the connections of the matching nodes.
func (t *Tables) DropNodes(gone func(member.ID) bool) {
	for _, e := range t.byID.Range {
		t.update(e.(*entry), func(e *entry, _ time.Time) {
			e.drop(func(s *session) bool { return gone(s.Node) })
		})
	}
}

// Describe returns a clause about an entity's connections, or "" if it has none.
func (t *Tables) Describe(id string) (text string) {
	const named = 5 // nodes
	t.update(t.find(id), func(e *entry, _ time.Time) {
		var nodes []string
		for _, s := range e.sessions {
			if n := len(s.Connections); n > 0 {
				nodes = append(nodes, fmt.Sprintf("%d through %s", n, s.Node.Address))
			}
		}
		if len(nodes) > named {
			nodes = append(nodes[:named], "…")
		}
		if len(nodes) > 0 {
			text = fmt.Sprintf("; this entity's connections: %d (%s)", e.connections(), strings.Join(nodes, ", "))
		}
		if e.presenting && e.failure.err != nil {
			text += "; its presence list waits: " + printable.Text(e.failure.err.Error())
		}
	})
	return text
}

// Waits reports the presence functions that keep failing.
func (t *Tables) Waits() []member.Wait {
	var failing failures
	for _, found := range t.byID.Range {
		e := found.(*entry)
		e.mu.Lock()
		if e.presenting {
			failing.add(e.id, e.failure)
		}
		e.mu.Unlock()
	}
	return failing.waits(t.host.Type, "cannot take their presence list, so new connections wait")
}
