// Package sockets joins the live connections of package live to an entity type.
//
// A connection has two ends. The hub is on the client's node, and has its queue of pushes. The
// table is on the entity's node, and lists the entity's connections. The hub keeps the table up to
// date with long polls, whose answers carry the pushes. This package gives both ends their routes
// through the cluster, and binds a type's operations for the gateway's sockets. Package dispatch
// has what the entity itself does.
//
// It has no lock. The hub and the tables have their own.
package sockets

import (
	"context"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/entity/internal/watch"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/driver"
)

// findMarkersEvery is how often the markers of presence lists are read, besides when shards or
// members change.
const findMarkersEvery = 5 * time.Minute

// Connections has both ends of one type's connections on one node. A Sandbox keeps it when the type
// is declared again, so that the connections stay open.
type Connections struct {
	Tables *live.Tables
	Hub    *live.Hub

	node   troupe.ID
	meter  *observe.Meter
	client atomic.Pointer[send.Client] // of the latest declaration; set before an entity starts
	rescan chan struct{}               // of capacity 1; asks for a scan for markers
}

// These are keys among a node's components.
type (
	connectionsKey string
	budgetKey      struct{}
)

// Of returns the Connections of a type on a node, and creates them at the first call. renewal is
// how long the entity's node keeps a poll. All types of a node share one budget of memory.
func Of(n persist.Node, s *running.Site, renewal time.Duration) *Connections {
	budget := s.Components(budgetKey{}, func() any { return new(live.Budget) }).(*live.Budget)
	c := &Connections{node: s.Node, meter: observe.Of(n).Meter(s.Name), rescan: make(chan struct{}, 1)}
	gone, batch := func(troupe.ID) bool { return false }, 256<<10
	if cluster, ok := n.(*troupe.Node); ok {
		gone = func(id troupe.ID) bool { return isGone(cluster.View(), id) }
		for cluster.CheckSize(2*batch) != nil {
			batch /= 2
		}
	}
	c.Tables = live.NewTables(live.Host{Type: s.Name, Meter: c.meter, Done: n.Done(), Renewal: renewal, MaxBatch: batch, Gone: gone, Present: c.present, HostedSince: c.hostedSince})
	c.Hub = live.NewHub(live.Route{Type: s.Name, Node: s.Node, Meter: c.meter, Budget: budget, Done: n.Done(), MaxBatch: batch, Ask: c.ask, Final: watch.IsFinal, DecodeReason: callerr.DecodeReason})
	return s.Components(connectionsKey(s.Name), func() any { return c }).(*Connections)
}

// isGone reports whether a node's connections can be dropped, because it will never ask again.
func isGone(v *troupe.View, id troupe.ID) bool {
	m, member := v.Member(id)
	_, removed := v.End(id)
	return removed || member && m.Status == troupe.Down
}

// LearnHome takes the new home of a shard. If that is this node, the shard's entities may have
// markers, and a scan is requested.
func (c *Connections) LearnHome(home troupe.ID) {
	if home == c.node {
		wake.Signal(c.rescan)
	}
}

// Start follows the type's Join.
func (c *Connections) Start(n inbox.Node, to *send.Client) {
	c.client.Store(to)
	cluster, ok := n.(*troupe.Node)
	if !ok {
		return
	}
	c.meter.Detail.Store(new(c.Tables.Describe))
	observe.Of(n).Reporters.Add(c.Tables.Waits)
	observe.Of(n).Reporters.Add(c.Hub.Waits)
	cluster.Subscribe(func(v *troupe.View) {
		if c.Tables.Any() {
			go c.Tables.DropNodes(func(id troupe.ID) bool { return isGone(v, id) })
		}
	})
	if to.Type.HasMarkers() {
		work.FindMarkers(cluster, work.Config{Node: cluster, Type: to.Type.Name, Locate: to.Locate}, findMarkersEvery, c.rescan, c.Tables.Adopt)
	}
}

// hostedSince implements live.Host.HostedSince. It is zero in a Sandbox.
func (c *Connections) hostedSince(id string) driver.Epoch {
	if region := shardhook.RegionOf(c.client.Load().Region); region != nil {
		return region.HostedSince(id)
	}
	return driver.Epoch{}
}

// present implements live.Host.Present. It has the entity run its admission or presence function,
// unless the entity has moved.
func (c *Connections) present(id string) (elsewhere bool, err error) {
	to := c.client.Load()
	if owner, _ := to.Locate(id); to.Region != nil && !owner.IsZero() && owner != c.node {
		return true, nil
	}
	_, err = actor.AskWithin(context.Background(), to.Ref(id), message.Message{Method: message.PresenceMethod}, spec.DefaultTimeout)
	if err != nil && !callerr.Unresolved(err) { // the function may have succeeded with a state that cannot be stored
		c.Tables.Fail(id, callerr.EncodeReason(err))
	}
	return false, err
}

// ask implements live.Route.Ask. It is one poll of the hub.
func (c *Connections) ask(ctx context.Context, id string, r live.Request) (a live.Answer, err error) {
	to := c.client.Load()
	m := message.Message{Method: message.LiveMethod, Arg: message.Encode(message.LiveRequests, r)}
	if to.Type.Admit != nil {
		m.Method = message.AdmitMethod
	}
	data, err := to.Polls.Ask(ctx, id, m)
	if len(data) > 0 {
		a, _, err = message.LiveAnswers.Decode(data)
	}
	return a, err
}
