package entity

import (
	"cmp"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/store/driver"
)

func shardOwner(a *actor.Ctx[Message]) (driver.Owner, error) { return shardhook.OwnerOf(a) }

func (h *host) load(a *actor.Ctx[Message], hint engine.Hint) (*incarnation, error) {
	e := &incarnation{host: h, expiry: h.newExpiry()}
	owner, err := h.ownerOf(a)
	if err != nil {
		return e, err
	}
	return e, e.entity.Start(a, h.journal, h.indexes.Guard.Before(owner), a.Name(), hint)
}

// firstMessage returns the message for which an entity is starting. It is zero in a Sandbox, and for an entity that
// starts without one. stored is nil unless it comes from the inbox.
func firstMessage(a *actor.Ctx[Message]) (m Message, stored *inbox.Delivery) {
	cell := admission.CellOf(a)
	region := cell.Region()
	next, queued := cell.Peek(nil)
	if region == nil { // a Sandbox takes no shortcut for the first message
		m, _ = next.Value.(Message)
		return Message{Callers: m.Callers}, nil
	}
	if !queued {
		region.AwaitActivation(a.Name())
		next, _ = cell.Peek(nil)
	}
	m, _ = next.Value.(Message)
	stored, _ = next.Receipt.(*inbox.Delivery)
	return m, stored
}

// hasQueued reports whether the actor's mailbox has a message that accepts allows, or any message if that is nil.
func hasQueued(a *actor.Ctx[Message], accepts func(message any) bool) bool {
	_, found := admission.CellOf(a).Peek(accepts)
	return found
}

// hint describes a message. stored is nil unless it comes from the inbox.
func (h *host) hint(m Message, stored *inbox.Delivery) (hint engine.Hint) {
	prefix, name := splitMethod(m.Method)
	method := h.of.method(name)
	if method == nil || method.view {
		return hint
	}
	hint.Key = m.Key
	awaited := false
	if stored != nil {
		hint.Key, awaited = cmp.Or(m.Key, stored.Key), stored.ReplyTo != ""
	}
	hint.New = h.creator != nil && hint.Key == "" && !awaited && prefix != resultPrefix && h.creator.CreatedBy(name) && !h.initiatesDirectly(&m)
	return hint
}
