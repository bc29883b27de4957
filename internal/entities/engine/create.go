package engine

import "sync/atomic"

// A Hint describes the message for which an entity is started.
type Hint struct {
	// ReportSize, if set, gets the estimated bytes of the entity whenever they change.
	ReportSize func(int64)
	Key        string // its idempotency key, whose result is read with the state
	New        bool   // see Creator
}

// loadsAfterMiss is how many entities are loaded after one that was wrongly taken for new. A refused
// commit has its whole batch sent again, so it must stay rare when many IDs are repeated.
const loadsAfterMiss = 16

// newEntities decides whether an entity that is probably new may start without a load.
type newEntities struct {
	firstSeq atomic.Int64 // of a new entity, as last read; 0 until then, and if the store cannot check it
	loads    atomic.Int64 // still to be made since the last miss
}

// learnFloor takes the driver.History.Floor of an entity that does not exist.
func (n *newEntities) learnFloor(floor int64) { n.firstSeq.Store(floor + 1) }

func (n *newEntities) missed() { n.loads.Store(loadsAfterMiss) }

// presume returns the floor of the type, and false if the entity must be loaded.
func (n *newEntities) presume() (floor int64, ok bool) {
	if n.loads.Load() > 0 {
		n.loads.Add(-1)
		return 0, false
	}
	first := n.firstSeq.Load()
	return first - 1, first > 0
}
