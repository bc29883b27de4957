package postgres

import (
	"sync"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// stateAddresses remembers where the commits that lock their shards, such as transactions, have stored each state. The
// next one then need not follow the index through every version of the row that an old transaction keeps. An address is
// only a hint: the update verifies the row's key and sequence number, and a repeated attempt uses none.
type stateAddresses struct {
	mu     sync.Mutex
	states recent[recipient, entityState]
}

// onlyReplacesState reports whether a write is that of a durable-state entity, whose head is that of its snapshot.
func onlyReplacesState(w *driver.Write) bool {
	return w.Snapshot != nil && len(w.Events) == 0 && w.Snapshot.Seq > max(w.After, w.Snapshot.Origin)
}

// find returns the state that a write replaces, or the zero value.
func (all *stateAddresses) find(w *driver.Write) entityState {
	all.mu.Lock()
	defer all.mu.Unlock()
	known := all.states.get(recipient{w.TypeID(), w.Entity})
	if known.head != w.After || !onlyReplacesState(w) {
		return entityState{}
	}
	return known
}

// remember takes the addresses of the snapshots of a committed batch.
func (all *stateAddresses) remember(b *driver.Batch, plans []writePlan) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.states.age(time.Now())
	for i := range plans {
		if w := &b.Writes[i]; onlyReplacesState(w) && !creates(w) {
			all.states.set(recipient{w.TypeID(), w.Entity}, entityState{head: w.Head(), address: plans[i].stored})
		}
	}
}
