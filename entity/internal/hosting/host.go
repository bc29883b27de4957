package hosting

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/dispatch"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/erasure"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/sockets"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/entity/internal/watch"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/driver"
)

// Options are the ways in which a node and a Sandbox host a type differently.
type Options struct {
	ID             troupe.ID     // what methods see as their node
	Idle           time.Duration // Sharding.Idle
	PassivateAfter time.Duration // what that comes to; see IdleOf
	Remember       bool          // Sharding.Remember
	WatchWait      time.Duration // how long the node keeps a poll
	Gate           *builds.Gate  // see dispatch.Env

	OwnerOf     func(*actor.Ctx[message.Message]) (driver.Owner, error) // see dispatch.Storage
	ChecksDrift bool                                                    // likewise
	OnDrop      func(to string, m message.Message, err error)           // see running.Site
}

// A Host is a type on one node.
type Host struct {
	dispatch.Env
	// Start is the start function of the type's actors.
	Start func(*actor.Ctx[message.Message]) (actor.Behavior[message.Message], error)

	node        inbox.Node
	connections *sockets.Connections
	joined      chan struct{} // Env.Joined

	// These are zero for an in-memory type.
	durable *dispatch.DurableHost
	storage dispatch.Storage
}

// waitersKey is the key of a type's watch.Waiters among a node's components. A Sandbox keeps them
// when the type is declared again.
type waitersKey string

// Open checks a declaration, and builds its host. Unless it fails, the caller must call
// [Host.Release].
func Open(t *spec.Type, n inbox.Node, o Options) (*Host, error) {
	invalid := func(err error) error { return fmt.Errorf("entity type %q: %w", t.Name, err) }
	if err := t.Check(); err != nil {
		return nil, invalid(err)
	}
	if err := seal.CheckLinks(n, t.Settings.Codec, t.State); err != nil {
		return nil, invalid(err)
	}
	h := newHost(t, n, o)
	var movedStates *engine.StateCodec
	if t.Settings.KeepOnMove {
		var err error
		if movedStates, err = engine.NewStateCodec(t.Model()); err != nil {
			return nil, invalid(fmt.Errorf("KeepOnMove: %w", err))
		}
	}
	if err := cmp.Or(t.CheckFields(), t.CheckEncryption()); err != nil {
		return nil, invalid(err)
	}
	for _, field := range (structure.Declaration{Methods: t.Signatures()}).Hidden() {
		n.Log().Warn(`a field with the tag json:"-" is not sent`,
			slog.String("type", t.Name), slog.String("field", field), slog.String("advice", structure.HiddenAdvice))
	}
	guard := newGuard(t, n)
	if !t.Durable {
		h.Start = dispatch.NewMemoryHost(n, h.Env, movedStates).Start
		return h, nil
	}
	return h, h.openStorage(guard, o)
}

// newHost builds the parts that do not depend on where the state is kept.
func newHost(t *spec.Type, n inbox.Node, o Options) *Host {
	observed, site := observe.Of(n), running.NewSite(t, n, o.ID)
	h := &Host{node: n, joined: make(chan struct{})}
	h.Env = dispatch.Env{Site: site, Series: running.NewSeries(n.Component, t), Idle: o.Idle, Remembers: o.Remember, Joined: h.joined, Gate: o.Gate}
	observed.Hints.Declare(t.Name, dispatch.IsStatelessMove)
	site.Meter, site.OnDrop, site.TimerSet = observed.Meter(t.Name), o.OnDrop, timerReporter(site, observed, o.PassivateAfter)
	h.Waiters = n.Component(waitersKey(t.Name), func() any { return watch.NewWaiters(o.WatchWait, site.Meter) }).(*watch.Waiters)
	h.connections = sockets.Of(n, site, o.WatchWait)
	site.Tables = h.connections.Tables
	h.OnStart = simulate(observed.Simulation, t, o.PassivateAfter > 0)
	return h
}

// openStorage builds the host of a durable type. guard may be nil.
func (h *Host) openStorage(guard engine.Guard, o Options) (err error) {
	t, n := h.Type, h.node
	s := dispatch.Storage{OwnerOf: o.OwnerOf, ChecksDrift: o.ChecksDrift}
	if s.Indexes, err = index.NewHost(n, t.Name, t.Indexes); err != nil {
		return err
	}
	if err := t.CheckFindMode(txn.ChecksReads(n)); err != nil {
		return err
	}
	if s.Transactions, err = txn.Of(n); err != nil {
		return err
	}
	model := t.Model()
	model.Guard = guard
	if s.Journal, err = engine.Open(n, model); err != nil {
		return err
	}
	h.storage, h.durable = s, dispatch.NewDurableHost(n, h.Env, s)
	h.Start = h.durable.Start
	return nil
}

// Publish completes a route that has its type and the way to its entities, and returns its client.
// rollOut is Sharding.RollOut.
func (h *Host) Publish(r *send.Route, entities deliver.Host[message.Message], rollOut time.Duration) (*send.Client, error) {
	n, c := h.node, send.New(r)
	r.Locate, r.CallOnly, r.Hub = entities.Locate, callonly.Is(n), h.connections.Hub
	r.Intercepted, r.Series, r.Statuses, r.Record = len(h.Chain) > 0, h.Series, &observe.Of(n).Statuses, outcomes.Of(n.Component)
	if h.durable != nil {
		if err := h.publishStorage(c, entities, rollOut); err != nil {
			return nil, err
		}
	}
	r.Polls = watch.NewPolls(n, h.Type, r.Ref, r.Region, max(h.Waiters.Wait(), watch.LongestWait))
	observe.Of(n).Reporters.Add(r.Polls.Waits)
	r.OpenCache(n)
	h.connections.Start(n, c)
	c.Publish(n.Component)
	registerConsole(c, n.Component)
	return c, nil
}

// publishStorage connects a durable type to the node's transactions, its inbox and its builds of
// indexes.
func (h *Host) publishStorage(c *send.Client, entities deliver.Host[message.Message], rollOut time.Duration) (err error) {
	n, journal := h.node, h.storage.Journal
	c.Journal, c.Feed, c.Indexes = journal, (*persist.Feed)(journal.Feed()), h.storage.Indexes
	repairs := erasure.NewRepairer(c, n)
	c.Repairer = repairs
	c.LocateLock = h.durable.Connect(entities, shardhook.RegionOf(c.Region), inbox.Of(n), repairs)
	if c.Inbox, err = openInbox(h.Type, n, entities, rollOut); err != nil {
		return err
	}
	rewrite := func(ctx context.Context, name, id string) (string, error) {
		reason, err := actor.Ask(ctx, c.Ref(id), message.Message{Method: message.IndexMethod, Arg: []byte(name)})
		return string(reason), err
	}
	c.Indexes.Start(n.Component, c.Region, index.Entities{Rewrite: rewrite, Peek: journal.Peek})
	return nil
}

// Release lets the entities start. Call it once.
func (h *Host) Release() { close(h.joined) }

// Stopped follows the end of an entity in a Sandbox; see Options.ChecksDrift.
func (h *Host) Stopped(id string) {
	if h.durable != nil {
		h.durable.CheckStopped(id)
	}
}
