package entity

import (
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/admission"
)

// With Sharding.Remember, a shard forgets an entity when that stops. So a deleted entity stops, and any later message
// starts it again.

// watchersAskWithin is how long a deleted in-memory entity stays for its watchers, which no other incarnation could tell.
const watchersAskWithin = 2 * time.Second

// forgetIfDeleted reports whether it has stopped the entity. It first waits for the deletion's commit, because an entity
// whose commit fails still exists.
func forgetIfDeleted(e *incarnation, a *actor.Ctx[Message]) bool {
	seq, deleted := e.entity.Seq()
	if !e.host.remembers || seq == 0 || seq != deleted {
		return false
	}
	failure := e.entity.Sync() // which the entity reports itself
	if failure == nil {
		a.Stop()
	}
	return failure == nil
}

// forgetInMemory follows the deletion of an in-memory entity.
func forgetInMemory(e *memoryEntity, a *actor.Ctx[Message]) {
	switch {
	case !e.host.remembers:
	case e.watched:
		cell, deleted := admission.CellOf(a), e.deleted
		time.AfterFunc(watchersAskWithin, func() { cell.PassivateIf(func() bool { return e.seq == deleted }) })
	default:
		a.Stop()
	}
}
