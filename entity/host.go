package entity

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/drops"
	"github.com/troupe-go/troupe/persist"
)

// components has the signature of troupe.Node.Component.
type components func(key any, create func() any) any

func clientSlot[S any](all components, t *Type[S]) *atomic.Pointer[Client[S]] {
	return all(clientKey[S]{t}, func() any { return new(atomic.Pointer[Client[S]]) }).(*atomic.Pointer[Client[S]])
}

// A site is the part of a host that does not depend on the state type.
type site struct {
	name      string
	node      troupe.ID
	component components
	warnings  *drops.Log
}

// A host runs the entities of one type on one node.
type host[S any] struct {
	site
	of      *Type[S]
	journal *persist.Journal[S] // nil in memory
	load    func(*actor.Ctx[Message], *persist.Journal[S]) (*persist.Entity[Message, S], error)
	joined  chan struct{} // closed once Type.On works
}

func newHost[S any](t *Type[S], n persist.Node, id troupe.ID, all components) (h *host[S], err error) {
	if t.err != nil {
		return nil, fmt.Errorf("entity type %q: %w", t.model.Name, t.err)
	}
	h = &host[S]{
		site: site{t.model.Name, id, all, drops.NewLog(n.Log())},
		of:   t, load: persist.Recover[Message, S], joined: make(chan struct{}),
	}
	if t.durable {
		h.journal, err = persist.Open(n, t.model)
	}
	return h, err
}

func (h *host[S]) publish(c *Client[S]) *Client[S] {
	c.feed = h.journal.Feed()
	clientSlot(h.component, h.of).Store(c)
	return c
}

func (h *host[S]) start(a *actor.Ctx[Message]) (actor.Behavior[Message], error) {
	<-h.joined
	if h.journal == nil {
		state := new(S)
		return func(a *actor.Ctx[Message], m Message) error {
			h.handleInMemory(state, newCall(&h.site, a, m))
			return nil
		}, nil
	}
	e, err := h.load(a, h.journal)
	return func(a *actor.Ctx[Message], m Message) error { return h.handleDurable(e, newCall(&h.site, a, m)) }, err
}

// method fails the call if there is no such method. That error is not stored, so that a retry
// succeeds once the node is upgraded.
func (h *host[S]) method(c *call) (method[S], bool) {
	m, ok := h.of.methods[c.message.Method]
	if !ok {
		c.reply(nil, fmt.Errorf("%w: %.80q of %s", ErrUnknownMethod, c.message.Method, h.name))
	}
	return m, ok
}

func (m method[S]) invoke(state *S, c *call) ([]byte, error) {
	defer c.end()
	data, err := m.run(state, Ctx{c}, c.message.Arg)
	return data, cmp.Or(c.err, err)
}

func (h *host[S]) handleInMemory(state *S, c *call) {
	m, ok := h.method(c)
	if !ok {
		return
	}
	data, err := m.invoke(state, c)
	if err == nil {
		if c.deleted {
			*state = *new(S)
		}
		c.startTimers()
		for _, f := range c.effects {
			f(c.actor)
		}
	}
	c.reply(data, err)
}

func (h *host[S]) handleDurable(e *persist.Entity[Message, S], c *call) error {
	m, ok := h.method(c)
	if !ok {
		return nil
	}
	cmd := persist.Command{Key: c.message.Key, Name: c.message.Method, Payload: c.message.Arg, Transient: c.message.Timer}
	return e.Handle(cmd, func(tx *persist.Tx[S]) ([]byte, error) {
		c.tx, c.durable = tx, e
		data, err := m.invoke(tx.State, c)
		if err != nil && (c.unanswered.Load() || !time.Now().Before(c.deadline)) {
			err = temporaryError{err} // even if the method did not wrap the cause
		}
		if c.deleted {
			tx.Delete()
		}
		for _, f := range c.timers {
			tx.OnSuccess(f)
		}
		for _, f := range c.effects {
			tx.AfterCommit(f)
		}
		return data, err
	}, c.reply)
}

// A temporaryError matches ErrTemporary, and keeps the text and identity of the error it wraps.
type temporaryError struct{ error }

func (e temporaryError) Unwrap() error { return e.error }

func (temporaryError) Is(target error) bool { return target == ErrTemporary }
