package entity

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/codecwait"
	"github.com/troupe-go/troupe/internal/drops"
	"github.com/troupe-go/troupe/internal/erased"
	"github.com/troupe-go/troupe/internal/extension"
	"github.com/troupe-go/troupe/internal/inbox"
	"github.com/troupe-go/troupe/internal/observe"
	"github.com/troupe-go/troupe/internal/seal"
	"github.com/troupe-go/troupe/internal/statecheck"
	"github.com/troupe-go/troupe/internal/stream"
	"github.com/troupe-go/troupe/internal/structure"
	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
)

// components has the signature of troupe.Node.Component.
type components = work.Components

type clientKey struct{ of *definition }

func clientSlot(all components, t *definition) *atomic.Pointer[client] {
	return all(clientKey{t}, func() any { return new(atomic.Pointer[client]) }).(*atomic.Pointer[client])
}

// A site is the part of a host that its calls and tasks use.
type site struct {
	name      string
	node      troupe.ID
	component components
	warnings  interface {
		Warn(msg, reason string, attrs ...any)
	} // a *drops.Log, which has a generic field
	roundtrip bool
	log       *slog.Logger
	noInbox   sync.Once

	cancellations func() uint64 // see inbox.Service.Cancellations
	unknownFields func(in string, fields []string)
	dropped       func(to string, m Message, err error) // nil outside a Sandbox
}

func newSite(name string, n persist.Node, id troupe.ID, all components) *site {
	observed := observe.Of(n)
	cancellations := func() uint64 { return 0 }
	if full, ok := n.(inbox.Node); ok && inbox.Of(full) != nil {
		cancellations = inbox.Of(full).Cancellations
	}
	return &site{
		cancellations: cancellations,
		name:          name, node: id, component: all, warnings: drops.NewLog(n.Log()), roundtrip: statecheck.Enabled(n), log: n.Log(),
		unknownFields: func(in string, fields []string) { observed.Unknown.Add(n.Log(), name, in, fields) },
	}
}

func (s *site) warnNoInbox(to string) {
	s.noInbox.Do(func() {
		s.log.Warn("the store has no inbox, so Op.Send between durable entities is not part of the commit, and a crash can lose it",
			slog.String("type", s.name), slog.String("to", to))
	})
}

// A host runs the entities of one type on one node.
type host struct {
	*site
	of       *definition
	journal  *persist.Journal[erased.Box] // nil in memory
	versions *versions                    // nil in memory
	waiters  *waiters                     // nil in memory
	load     func(*actor.Ctx[Message], *persist.Journal[erased.Box], extension.Hint) (*persist.Entity[Message, erased.Box], error)
	creator  extension.Creator // may be nil
	sealer   *seal.Sealer
	joined   chan struct{} // closed once Type.On works
}

func newHost(t *definition, n persist.Node, id troupe.ID, all components, watchWait time.Duration) (h *host, err error) {
	if err := cmp.Or(t.err, t.settings.check(t.durable, n.Store()), t.settings.checkRetention(t.durable, n.Store())); err != nil {
		return nil, fmt.Errorf("entity type %q: %w", t.name, err)
	}
	h = &host{site: newSite(t.name, n, id, all), of: t, load: loadSharded, joined: make(chan struct{})}
	for _, field := range (structure.Declaration{Methods: t.signatures()}).Hidden() {
		n.Log().Warn(`a field with the tag json:"-" is not sent`,
			slog.String("type", t.name), slog.String("field", field), slog.String("advice", structure.HiddenAdvice))
	}
	if !t.durable {
		return h, nil
	}
	h.creator, _ = t.state.New().(extension.Creator)
	h.sealer = seal.New(t.settings.Codec)
	meter := observe.Of(n).Meter(h.name)
	h.waiters = all(waitersKey(h.name), func() any { return &waiters{wait: watchWait, meter: meter, byID: map[string]*waiting{}} }).(*waiters)
	model := modelOf(t)
	if _, ok := n.Store().(store.Purger); !ok && (strings.HasPrefix(h.name, taskPrefix) || strings.HasPrefix(h.name, stream.TypePrefix)) {
		model.Purge = false // tasks and streams also run on a store that keeps their rows
	}
	if h.journal, err = persist.Open(n, model); err == nil {
		h.versions = newVersions(n, t.name, t.version())
		h.versions.publish()
	}
	return h, err
}

func (h *host) publish(c *client, n deliver.Node, entities deliver.Host[Message], rollOut time.Duration) (_ *client, err error) {
	if _, ok := n.Store().(store.Inbox); ok && h.of.durable {
		methods := h.component(methodsKey(h.name), func() any { return &methodHost{Host: entities, typ: h.name} }).(*methodHost)
		methods.declares.Store(new(h.of.declares))
		delivery := deliveryOf(h.of)
		delivery.RollOut = rollOut
		if c.inbox, err = delivery.OpenHost(n, methods); err != nil {
			return nil, err
		}
		inbox.Of(n).AnswerDeadLetters(answerDeadLetter)
	}
	c.locate = entities.Locate
	if h.of.durable {
		c.journal, c.feed = h.journal, h.journal.Feed()
		c.watches = newWatches(n, h.name, c.ref, c.region, max(h.waiters.wait, longestWait))
		observe.Of(n).Reporters.Add(c.watches.waits)
	}
	clientSlot(h.component, h.of).Store(c)
	c.registerConsole(h.component)
	return c, nil
}

func (h *host) start(a *actor.Ctx[Message]) (actor.Behavior[Message], error) {
	<-h.joined
	if h.journal == nil {
		state := h.of.state.New()
		return func(a *actor.Ctx[Message], m Message) error {
			h.handleInMemory(state, newCall(h.site, a, m))
			return nil
		}, nil
	}
	hint := h.firstHint(a)
	entity, err := h.load(a, h.journal, hint)
	e := &incarnation{host: h, entity: entity, expiry: h.newExpiry()}
	if hint.New {
		return e.handleFirst, err
	}
	return e.handle, err
}

func (h *host) invoke(state any, c *call) (data []byte, err error) {
	defer func() {
		if c.end(); !c.missing.Load() {
			return
		}
		switch p := recover().(type) {
		case nil:
		case work.Abort:
			err = c.conclude(p.Err)
		default:
			panic(p)
		}
	}()
	m := h.of.method(c.message.Method)
	if m == nil {
		return nil, c.conclude(unhandledError{unknownMethod(h.name, c.message.Method)})
	}
	c.actor.Label(m)
	if m.view {
		data, err = m.runView(state, c)
	} else {
		data, err = m.run(state, Ctx{c}, c.message.argument())
	}
	return data, c.conclude(err)
}

// awaitArgument repeats a one-way call that has failed, if only because the codec was unavailable for its argument.
func (h *host) awaitArgument(state any, c *call, failure error) (data []byte, err error) {
	if _, unhandled := errors.AsType[unhandledError](failure); !unhandled || !codecwait.Is(failure) {
		return nil, failure
	}
	m := h.of.method(c.message.Method)
	if err := codecwait.Retry(c.actor, nil, func() error { return decodes(m.args, c.message.argument(), m.argument.New()) }); err != nil {
		return nil, err
	}
	c.reset()
	return h.invoke(state, c)
}

func decodes(c *erased.Codec, data []byte, into any) error {
	_, err := c.Decode(data, into)
	return err
}

func (h *host) handleInMemory(state any, c *call) {
	data, err := h.invoke(state, c)
	if err != nil && c.message.reply == (actor.Reply[[]byte]{}) {
		data, err = h.awaitArgument(state, c, err)
	}
	if err == nil {
		if c.deleted {
			reflect.ValueOf(state).Elem().SetZero()
		}
		c.succeeded()
		for _, f := range c.effects {
			f(c.actor)
		}
	}
	observe.Reject(c.actor.Values(), err)
	c.reply(data, err)
}

func (h *host) variants(call Message, match func(string, []byte) bool) error {
	m := h.of.method(call.Method)
	if m == nil {
		return h.versions.variants(call, nil, match)
	}
	matched := false
	note := func(name string, payload []byte) bool {
		matched = match(name, payload)
		return matched
	}
	err := h.versions.variants(call, m.args.Fields(), note)
	if err != nil || matched || h.sealer == nil {
		return err
	}
	// The first attempt may have come before the type had its codec.
	plain, err := seal.Plain(m.argument, m.args, call.Arg)
	for _, p := range plain {
		call.Arg = p.Data
		err = cmp.Or(err, h.versions.variants(call, p.Fields, note))
	}
	return err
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

func (h *methodHost) Declares(method string) bool {
	declares := *h.declares.Load()
	if declares(method) || method == expirePrefix {
		return true
	}
	_, method = splitMethod(method)
	return declares(method)
}

func (h *methodHost) CheckMethod(m Message) error {
	if h.Declares(m.Method) {
		return nil
	}
	return &inbox.UndeclaredError{Name: m.Method, Err: unknownMethod(h.typ, m.Method)}
}
