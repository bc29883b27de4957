package workflow

import (
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/entities/work"
)

// A listener tells an execution what its run's entity does on the same node, which costs much less than
// a watch. The entity's changes may not be committed yet.
type listener struct {
	changed chan struct{} // of capacity 1
	seq     atomic.Int64  // the entity's latest
	answers chan answer   // of capacity 1
	reports localReports
}

// An answer is the end of a call, which the entity is about to store.
type answer struct {
	event      *ended
	generation int64
	index      int // in the log
}

// listeners has those of the executions on one node, by their claims.
type listeners struct{ byClaim sync.Map }

func (all *listeners) add(claim work.Claim) *listener {
	l := &listener{changed: make(chan struct{}, 1), answers: make(chan answer, 1)}
	all.byClaim.Store(claim, l)
	return l
}

func (all *listeners) remove(claim work.Claim) { all.byClaim.Delete(claim) }

// of returns nil unless this node executes the run.
func (all *listeners) of(claim work.Claim) *listener {
	found, _ := all.byClaim.Load(claim)
	l, _ := found.(*listener)
	return l
}

func (l *listener) notify(seq int64) {
	if l == nil {
		return
	}
	l.seq.Store(seq)
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// offer reports whether the execution will get the answer. If it is idle, it then calls the entity at once.
func (l *listener) offer(a answer) bool {
	if l == nil {
		return false
	}
	select {
	case l.answers <- a:
		return true
	default:
		return false
	}
}
