package entity

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/driver"
)

// findMarkersEvery is how often the markers of presence lists are read, besides when shards or members change.
const findMarkersEvery = 5 * time.Minute

// connections joins package live to one type on one node. A Sandbox keeps it when the type is declared again.
type connections struct {
	tables *live.Tables
	hub    *live.Hub
	node   troupe.ID
	meter  *observe.Meter
	client atomic.Pointer[client] // set before an entity starts
	rescan chan struct{}          // of capacity 1
}

// A connector hides *connections from the compiler of an application's packages.
type connector interface {
	push(id string, m live.Message)
	countDropped()
}

type (
	connectionsKey string
	budgetKey      struct{}
)

func (t *definition) isLive() bool {
	return len(t.pushes) > 0 || t.present != nil || t.admit != nil || t.activate != nil || t.settings.keepOnMove
}

func (t *definition) checkLive() error {
	if t.durable && t.settings.keepOnMove {
		return errors.New("the option KeepOnMove is for InMemory types")
	}
	return nil
}

func connectionsOf(n persist.Node, s *site, renewal time.Duration) *connections {
	budget := s.component(budgetKey{}, func() any { return new(live.Budget) }).(*live.Budget)
	c := &connections{node: s.node, meter: observe.Of(n).Meter(s.name), rescan: make(chan struct{}, 1)}
	gone, batch := func(troupe.ID) bool { return false }, 256<<10
	if cluster, ok := n.(*troupe.Node); ok {
		gone = func(id troupe.ID) bool { return isGone(cluster.View(), id) }
		for cluster.CheckSize(2*batch) != nil {
			batch /= 2
		}
	}
	c.tables = live.NewTables(live.Host{Type: s.name, Meter: c.meter, Done: n.Done(), Renewal: renewal, MaxBatch: batch, Gone: gone, Present: c.present, HostedSince: c.hostedSince})
	c.hub = live.NewHub(live.Route{Type: s.name, Node: s.node, Meter: c.meter, Budget: budget, Done: n.Done(), MaxBatch: batch, Ask: c.ask, Final: endsWatch, DecodeReason: decodeReason})
	return s.component(connectionsKey(s.name), func() any { return c }).(*connections)
}

func isGone(v *troupe.View, id troupe.ID) bool {
	m, member := v.Member(id)
	_, removed := v.End(id)
	return removed || member && m.Status == troupe.Down
}

// learnHome requests a scan for markers when this node has got a shard.
func (c *connections) learnHome(home troupe.ID) {
	if home == c.node {
		wake.Signal(c.rescan)
	}
}

// start follows the type's Join.
func (c *connections) start(n inbox.Node, to *client) {
	c.client.Store(to)
	cluster, ok := n.(*troupe.Node)
	if !ok {
		return
	}
	c.meter.Detail.Store(new(c.tables.Describe))
	observe.Of(n).Reporters.Add(c.tables.Waits)
	observe.Of(n).Reporters.Add(c.hub.Waits)
	cluster.Subscribe(func(v *troupe.View) {
		if c.tables.Any() {
			go c.tables.DropNodes(func(id troupe.ID) bool { return isGone(v, id) })
		}
	})
	if to.of.hasMarkers() {
		work.FindMarkers(cluster, work.Config{Node: cluster, Type: to.of.name, Locate: to.locate}, findMarkersEvery, c.rescan, c.tables.Adopt)
	}
}

// hasMarkers reports whether the type's entities have a marker while their presence list is not empty.
func (t *definition) hasMarkers() bool { return t.durable && t.present != nil }

func (c *connections) push(id string, m live.Message) { c.tables.Push(id, m) }

func (c *connections) countDropped() { c.meter.DroppedPushes.Add(1) }

// hostedSince implements live.Host.HostedSince.
func (c *connections) hostedSince(id string) (began driver.Epoch) {
	if region, sharded := c.client.Load().region.(interface{ HostedSince(string) driver.Epoch }); sharded {
		began = region.HostedSince(id)
	}
	return began
}

// present implements live.Host.Present.
func (c *connections) present(id string) (elsewhere bool, err error) {
	to := c.client.Load()
	if owner, _ := to.locate(id); to.region != nil && !owner.IsZero() && owner != c.node {
		return true, nil
	}
	_, err = actor.AskWithin(context.Background(), to.ref(id), Message{Method: presenceMethod}, DefaultTimeout)
	if err != nil && !unresolved(err) { // the function may have succeeded with a state that cannot be stored
		c.tables.Fail(id, encodeReason(err))
	}
	return false, err
}

// ask implements live.Route.Ask.
func (c *connections) ask(ctx context.Context, id string, r live.Request) (a live.Answer, err error) {
	to := c.client.Load()
	m := Message{Method: liveMethod, Arg: encode(liveRequests, r)}
	if to.of.admit != nil {
		m.Method = admitMethod
	}
	data, err := to.watches.ask(ctx, id, m)
	if len(data) > 0 {
		a, _, err = liveAnswers.Decode(data)
	}
	return a, err
}

func connect(ctx context.Context, to *client, t *definition, id string, o live.Options) (conn *live.Conn, err error) {
	err = to.checkWatch(ctx, t)
	if err == nil {
		conn, err = to.connections.(*connections).hub.Connect(ctx, id, extension.CallerOf(ctx), o)
	}
	if outcome, _ := leastKnown(err); outcome == Rejected {
		return nil, err
	}
	if err != nil {
		return nil, withOutcome(fmt.Errorf("connect to %s/%s: %w", t.name, printable.ID(id), err), NotHandled)
	}
	return conn, nil
}

// disconnectDeleted ends the connections of a deleted entity, after the method's pushes.
func disconnectDeleted(c *command, tx *engine.Tx, err error) error {
	if tables, id := c.of.host.live.tables, c.call.actor.Name(); c.call.deleted && tables.Has(id) {
		tx.AfterCommit(func(context.Context) { tables.Deleted(id) })
	}
	return err
}
