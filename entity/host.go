package entity

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/drops"
	"github.com/troupe-go/troupe/internal/inbox"
	"github.com/troupe-go/troupe/internal/observe"
	"github.com/troupe-go/troupe/internal/structure"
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

	unknownFields func(in string, fields []string)
}

// A host runs the entities of one type on one node.
type host[S any] struct {
	site
	of       *Type[S]
	journal  *persist.Journal[S] // nil in memory
	versions *versions           // nil in memory
	load     func(*actor.Ctx[Message], *persist.Journal[S]) (*persist.Entity[Message, S], error)
	joined   chan struct{} // closed once Type.On works
}

func newHost[S any](t *Type[S], n persist.Node, id troupe.ID, all components) (h *host[S], err error) {
	if err := cmp.Or(t.err, t.settings.check(t.durable, n.Store())); err != nil {
		return nil, fmt.Errorf("entity type %q: %w", t.model.Name, err)
	}
	observed := observe.Of(n)
	unknownFields := func(in string, fields []string) { observed.Unknown.Add(n.Log(), t.model.Name, in, fields) }
	h = &host[S]{
		site: site{t.model.Name, id, all, drops.NewLog(n.Log()), unknownFields},
		of:   t, load: persist.Recover[Message, S], joined: make(chan struct{}),
	}
	for _, field := range (structure.Declaration{Methods: t.signatures()}).Hidden() {
		n.Log().Warn(`a field with the tag json:"-" is not sent`,
			slog.String("type", t.model.Name), slog.String("field", field), slog.String("advice", structure.HiddenAdvice))
	}
	if !t.durable {
		return h, nil
	}
	if h.journal, err = persist.Open(n, t.model); err == nil {
		h.versions = newVersions(n, t.model.Name, t.version())
		h.versions.publish()
	}
	return h, err
}

func (h *host[S]) publish(c *Client[S], n deliver.Node, entities deliver.Host[Message], rollOut time.Duration) (_ *Client[S], err error) {
	if _, ok := n.Store().(store.Inbox); ok && h.of.durable {
		methods := h.component(methodsKey(h.name), func() any { return &methodHost{Host: entities, typ: h.name} }).(*methodHost)
		methods.declares.Store(new(h.of.declares))
		delivery := h.of.delivery()
		delivery.RollOut = rollOut
		if c.inbox, err = delivery.OpenHost(n, methods); err != nil {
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
	m, ok := h.of.method(c.message.Method)
	if !ok {
		return nil, c.conclude(unhandledError{unknownMethod(h.name, c.message.Method)})
	}
	c.actor.Label(m.name)
	data, err := m.run(state, Ctx{c}, c.message.Arg)
	return data, c.conclude(err)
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
	if cmd.Key != "" || inbox.Current(c.actor) != nil {
		cmd.Variants = func(match func(string, []byte) bool) error { return h.variants(c.message, match) }
	}
	return e.Handle(cmd, func(tx *persist.Tx[S]) ([]byte, error) {
		c.tx, c.durable = tx, e
		data, err := h.invoke(tx.State, c)
		if c.deleted {
			tx.Delete()
		}
		if c.deleted || len(c.timers) > 0 {
			tx.OnSuccess(c.startTimers)
		}
		for _, f := range c.effects {
			tx.AfterCommit(f)
		}
		return data, err
	}, c.reply)
}

func (h *host[S]) variants(call Message, match func(string, []byte) bool) error {
	var argument *structure.Schema
	if m, ok := h.of.method(call.Method); ok {
		argument = m.argument()
	}
	return h.versions.variants(call, argument, match)
}

// An unhandledError means that this version of the program cannot run a call. It is temporary, so
// that a retry succeeds once the node is upgraded.
type unhandledError struct{ error }

func (e unhandledError) Unwrap() error { return e.error }

func unknownMethod(typ, name string) error {
	return fmt.Errorf("%w: %.80q of %s", ErrUnknownMethod, name, typ)
}

// A methodHost tells the inbox which methods a type has on this node.
type methodHost struct {
	deliver.Host[Message]
	typ      string
	declares atomic.Pointer[func(string) bool] // a Sandbox can declare a type again
}

type methodsKey string

func (h *methodHost) Declares(method string) bool { return (*h.declares.Load())(method) }

func (h *methodHost) CheckMethod(m Message) error {
	if h.Declares(m.Method) {
		return nil
	}
	return &inbox.UndeclaredError{Name: m.Method, Err: unknownMethod(h.typ, m.Method)}
}
