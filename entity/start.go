package entity

import (
	"cmp"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
)

func shardOwner(a *actor.Ctx[Message]) (store.Owner, error) { return shard.OwnerOf(a) }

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
	router, sharded := a.Self().Door().(interface{ AwaitActivation(id string) })
	next, queued := a.Value(extension.NextKey{}).(extension.Next)
	if !sharded { // a Sandbox takes no shortcut for the first message
		m, _ = next.Message.(Message)
		return Message{Callers: m.Callers}, nil
	}
	if !queued {
		router.AwaitActivation(a.Name())
		next, _ = a.Value(extension.NextKey{}).(extension.Next)
	}
	m, _ = next.Message.(Message)
	stored, _ = next.Receipt.(*inbox.Delivery)
	return m, stored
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
	hint.New = h.creator != nil && hint.Key == "" && !awaited && prefix != resultPrefix && h.creator.CreatedBy(name)
	return hint
}
