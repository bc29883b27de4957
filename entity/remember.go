package entity

import (
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/admission"
)

// With Sharding.Remember, a shard forgets an entity when that stops. So a deleted entity stops, and any later message
// starts it again.

// watchersAskWithin is how long a deleted in-memory entity stays for its watchers, which no other incarnation could tell.
const watchersAskWithin = 2 * time.Second

// offersRepeatWithin exceeds the pause after which the inbox or a transaction offers a refused message again.
const offersRepeatWithin = time.Minute

func isDeleted(e *incarnation) bool {
	seq, deleted := e.entity.Seq()
	return seq != 0 && seq == deleted
}

// forgetIfDeleted stops a remembered entity that is deleted. It first waits for the deletion's commit, because an entity
// whose commit fails still exists.
func forgetIfDeleted(e *incarnation, a *actor.Ctx[Message]) {
	if !e.host.remembers || !isDeleted(e) {
		return
	}
	failure := e.entity.Sync() // which the entity reports itself
	if failure == nil {
		a.Stop()
	}
}

// forgetIfMissing stops a remembered entity that no method has created. It runs outside the actor. No idle timeout would
// follow, so it tries again while the entity is busy or has a connection.
func forgetIfMissing(e *incarnation, a *actor.Ctx[Message], cell extension.Cell, id string) {
	if a.Err() != nil {
		return
	}
	missing, connected := true, e.host.live.tables.Has(id)
	cell.PassivateIf(func() bool {
		missing = e.isAbsent()
		return missing && !connected
	})
	if missing {
		time.AfterFunc(missingIdle, func() { forgetIfMissing(e, a, cell, id) })
	}
}

// forgetUnlessUsed returns the behavior of a deleted or missing entity that has started with an empty mailbox. A crash or a read may
// have kept its ID, so it is not activated, and stops unless a message arrives.
//
// It must not stop at once. A durable message or a transaction also starts it with an empty mailbox, because the shard
// refuses those until it has stored the ID. Their next attempt must find the entity running.
func forgetUnlessUsed(e *incarnation, a *actor.Ctx[Message]) actor.Behavior[Message] {
	cell, used := admission.CellOf(a), false // PassivateIf reads used only while the actor is idle
	timer := time.AfterFunc(offersRepeatWithin, func() { cell.PassivateIf(func() bool { return !used }) })
	actorhook.Finally(a, func() { timer.Stop() })
	return func(a *actor.Ctx[Message], m Message) error {
		if m.probe != nil {
			return errNoLoan
		}
		used = true
		passivateIfMissing(e, a)
		if e.host.needsLive(a) {
			return becomeLive(e.host, a, e, nil, m)
		}
		a.Become(e.handle)
		return e.handle(a, m)
	}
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
