package dispatch

import (
	"time"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/admission"
)

// With Sharding.Remember, a shard restarts its entities after a move or a crash, and forgets one
// only when that stops itself. So an entity that is deleted or missing must stop. Any later message
// starts it again.

// watchersAskWithin is how long a deleted in-memory entity stays for its watchers. No later start
// of it could tell them of the deletion.
const watchersAskWithin = 2 * time.Second

// offersRepeatWithin exceeds the pause after which the inbox or a transaction offers a refused
// message again.
const offersRepeatWithin = time.Minute

// forgetIfDeleted stops a remembered entity that is deleted. It first waits for the deletion's
// commit, because an entity whose commit fails still exists.
func (e *incarnation) forgetIfDeleted(a *actor.Ctx[message.Message]) {
	if !e.host.Remembers || !e.isDeleted() {
		return
	}
	failure := e.entity.Sync() // which the entity reports itself
	if failure == nil {
		a.Stop()
	}
}

// forgetIfMissing stops a remembered entity that no method has created. It runs outside the actor.
// No idle timeout would follow, so it tries again while the entity is busy or has a connection.
func (e *incarnation) forgetIfMissing(a *actor.Ctx[message.Message], cell extension.Cell, id string) {
	if a.Err() != nil {
		return
	}
	missing, connected := true, e.host.Tables.Has(id)
	cell.PassivateIf(func() bool {
		missing = e.isAbsent()
		return missing && !connected
	})
	if missing {
		time.AfterFunc(missingIdle, func() { e.forgetIfMissing(a, cell, id) })
	}
}

// forgetUnlessUsed returns the behavior of a deleted or missing entity that has started with an
// empty mailbox. A crash or a read may have kept its ID, so it is not activated, and stops unless a
// message arrives.
//
// It must not stop at once. A durable message or a transaction also starts it with an empty
// mailbox, because the shard refuses those until it has stored the ID. Their next attempt must find
// the entity running.
func (e *incarnation) forgetUnlessUsed(a *actor.Ctx[message.Message]) actor.Behavior[message.Message] {
	cell, used := admission.CellOf(a), false // PassivateIf reads used only while the actor is idle
	timer := time.AfterFunc(offersRepeatWithin, func() { cell.PassivateIf(func() bool { return !used }) })
	actorhook.Finally(a, func() { timer.Stop() })
	return func(a *actor.Ctx[message.Message], m message.Message) error {
		if message.ProbeOf(&m) != nil {
			return errNoLoan
		}
		used = true
		e.passivateIfMissing(a)
		if e.host.needsLive(a) {
			return e.newLive(a).become(m)
		}
		a.Become(e.handle)
		return e.handle(a, m)
	}
}

// forget follows the deletion of an in-memory entity.
func (e *memoryEntity) forget(a *actor.Ctx[message.Message]) {
	switch {
	case !e.host.Remembers:
	case e.watched:
		cell, deleted := admission.CellOf(a), e.deleted
		time.AfterFunc(watchersAskWithin, func() { cell.PassivateIf(func() bool { return e.seq == deleted }) })
	default:
		a.Stop()
	}
}
