package sim

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/verdict"
)

// store is the database with the verdict logs and the liveness leases. Partitions do not affect it,
// but it has faults of its own. Its clock is the world's.
type store struct {
	logs    map[member.ClusterID]map[int]*verdict.Entry
	journal []change // oldest first

	hangsUntil time.Time
	latency    time.Duration // each request takes between half of it and all of it
	loses      float64       // probability that an answer gets lost, after the request was carried out
	stale      float64       // probability that a request is overtaken by those of the next seconds

	verdictDelay time.Duration // added to the way of each write that names a member

	lostAt       time.Time // when it last lost writes
	lostUnreadAt time.Time // when it last lost a verdict or a fence that a running member had not read
}

// A change is a write that the store can lose.
type change struct {
	at   time.Time
	undo func()
}

// maxOvertaken is how long a stale request may be on its way.
const maxOvertaken = 15 * time.Second

// heal ends all faults of the store.
func (s *store) heal(now time.Time) {
	s.hangsUntil, s.latency, s.loses, s.stale = timing.Earliest(s.hangsUntil, now), 0, 0, 0
}

// storeBackAt returns the end of the last outage that the node had or has.
func (w *World) storeBackAt(n *node) time.Time {
	return timing.Later(w.store.hangsUntil, n.storeCutUntil)
}

// callStore carries out a request of a node, even if the node has ended meanwhile. The node gets the
// answer that execute returns, or else calls timedOut. delay is added to the request's way there.
func (w *World) callStore(n *node, delay time.Duration, execute func() (answer func()), timedOut func()) {
	s, timeout := &w.store, n.global(n.local(w.now).Add(verdict.Timeout)).Sub(w.now)
	if n.storeCutUntil.After(w.now) {
		w.afterOn(n, timeout, timedOut)
		return
	}
	there := delay + max(0, s.hangsUntil.Sub(w.now)) + w.storeDelay()
	if w.chance(s.stale) {
		there += time.Duration(w.rand.Int64N(int64(maxOvertaken)))
	}
	took := there + w.storeDelay()
	isAnswered := took < timeout && !w.chance(s.loses)
	if !isAnswered {
		w.afterOn(n, timeout, timedOut)
	}
	w.after(there, func() {
		answer := execute()
		if isAnswered {
			w.afterOn(n, took-there, answer)
		}
	})
}

// storeDelay draws the time of one way between a node and the store.
func (w *World) storeDelay() time.Duration {
	if quarter := w.store.latency / 4; quarter > 0 {
		return quarter + time.Duration(w.rand.Int64N(int64(quarter)))
	}
	return w.delay()
}

// recordWrite remembers how to take back a write that the store has just made.
func (w *World) recordWrite(undo func()) {
	w.store.journal = append(w.store.journal, change{w.now, undo})
}

// loseWrites takes back all writes since a time, as a restore or an asynchronous failover does.
func (w *World) loseWrites(since time.Time) {
	s := &w.store
	for len(s.journal) > 0 && !s.journal[len(s.journal)-1].at.Before(since) {
		last := s.journal[len(s.journal)-1]
		s.journal, s.lostAt = s.journal[:len(s.journal)-1], w.now
		last.undo()
	}
}

// noteLoss records that the store has lost a verdict on a member, or its fence.
func (w *World) noteLoss(cluster member.ClusterID, id member.ID) {
	hasNotRead := func(n *node) bool {
		return n.running() && n.view.Cluster == cluster && (n.id == id || !n.core.Named().Has(id))
	}
	if slices.ContainsFunc(w.processes(), hasNotRead) {
		w.store.lostUnreadAt = w.now
		w.sometimes("the store loses a verdict that a member has not read")
	} else {
		w.sometimes("the store loses a verdict that all members have read")
	}
}
