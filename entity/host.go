package entity

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/drops"
	"github.com/troupe-go/troupe/internal/observe"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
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
	if err := cmp.Or(t.err, t.settings.check(t.durable, n.Store())); err != nil {
		return nil, fmt.Errorf("entity type %q: %w", t.model.Name, err)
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

func (h *host[S]) publish(c *Client[S], n deliver.Node, entities deliver.Host[Message]) (_ *Client[S], err error) {
	if _, ok := n.Store().(store.Inbox); ok && h.of.durable {
		if c.inbox, err = h.of.delivery().OpenHost(n, entities); err != nil {
			return nil, err
		}
	}
	c.feed = h.journal.Feed()
	clientSlot(h.component, h.of).Store(c)
	return c, nil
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

func (h *host[S]) invoke(state *S, c *call) ([]byte, error) {
	defer c.end()
	m, ok := h.of.methods[c.message.Method]
	if !ok { // temporary, so that a retry succeeds once the node is upgraded
		return nil, temporaryError{fmt.Errorf("%w: %.80q of %s", ErrUnknownMethod, c.message.Method, h.name)}
	}
	c.actor.Label(m.name)
	data, err := m.run(state, Ctx{c}, c.message.Arg)
	return data, cmp.Or(c.err, err)
}

func (h *host[S]) handleInMemory(state *S, c *call) {
	data, err := h.invoke(state, c)
	if err == nil {
		if c.deleted {
			*state = *new(S)
		}
		c.startTimers()
		for _, f := range c.effects {
			f(c.actor)
		}
	}
	observe.Reject(c.actor.Values(), err)
	c.reply(data, err)
}

func (h *host[S]) handleDurable(e *persist.Entity[Message, S], c *call) error {
	cmd := persist.Command{Key: c.message.Key, Name: c.message.Method, Payload: c.message.Arg, Transient: c.message.Timer}
	return e.Handle(cmd, func(tx *persist.Tx[S]) ([]byte, error) {
		c.tx, c.durable = tx, e
		data, err := h.invoke(tx.State, c)
		if err != nil && (c.unanswered.Load() || errors.Is(err, ErrNotJoined) || !time.Now().Before(c.deadline)) {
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
