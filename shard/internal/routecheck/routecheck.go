// Package routecheck has the routes of a node confirmed by the nodes that they lead to.
//
// The Checker's mutex guards the versions of its peers, and no slot is called under it.
package routecheck

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

const checkRoutesEvery = 500 * time.Millisecond

// A Slot is one shard on this node. Each method takes the shard's lock.
type Slot interface {
	// Review describes a route. isCurrent is false once the slot has another target. confirmed is the
	// version at which the home has last confirmed the route, or zero.
	Review(to *outbound.Destination) (r envelope.Route, confirmed uint64, isCurrent bool)
	// Confirm records a home's answer, unless the slot's route has changed.
	Confirm(home outbound.Destination, version uint64)
	// Check reports whether this node hosts the shard at an epoch. If it will not, it tells the asking node.
	Check(from troupe.ID, at protocol.Epoch) (isHosted bool)
}

// A Checker has each route of its node confirmed by the route's home, because the announcement
// of a new owner can be lost. A confirmation holds until the home's version rises. In each round,
// a peer gets one frame if a route to it is unconfirmed, or if it has not acknowledged this node's
// version. Lost frames are thus repeated, and a settled cluster exchanges none.
type Checker struct {
	node     *troupe.Node
	slotOf   func(envelope.Route) Slot
	port     atomic.Pointer[mux.Port]
	warnings *drops.Log
	version  atomic.Uint64            // starts at 1, and rises whenever this node stops hosting a shard
	changed  chan struct{}            // requests a round
	added    wake.List[trackedRoute]  // since the last round
	homes    map[troupe.ID]homeRoutes // owned by the goroutine of the rounds

	mu    sync.Mutex
	peers map[troupe.ID]peerVersions // of the members that have sent a frame
}

// A trackedRoute is a route to another node. It is outdated once its slot has another target.
type trackedRoute struct {
	slot Slot
	to   *outbound.Destination
}

// homeRoutes are the routes to one node.
type homeRoutes struct {
	routes    []trackedRoute
	confirmed uint64 // the node's version at which it has confirmed all of them, or 0
}

// peerVersions has a peer's version, and the version of this node that the peer has acknowledged.
type peerVersions struct{ theirs, acknowledged uint64 }

// Start runs the checker until the node ends. slotOf returns nil for an unknown shard.
func (c *Checker) Start(n *troupe.Node, slotOf func(envelope.Route) Slot) error {
	c.slotOf = slotOf
	c.node, c.warnings, c.changed, c.peers = n, drops.NewLog(n.Log()), make(chan struct{}, 1), map[troupe.ID]peerVersions{}
	c.homes = map[troupe.ID]homeRoutes{}
	c.version.Store(1)
	port, err := extension.Open(n).OpenPort(n, "troupe.routes", c)
	if err != nil {
		return err
	}
	c.port.Store(port)
	go func() {
		for ctx := wake.Context(n.Done()); wake.Await(ctx, c.changed) && wake.Sleep(ctx, checkRoutesEvery); {
			c.round()
		}
	}()
	return nil
}

func (c *Checker) requestRound() { wake.Signal(c.changed) }

// Track has a slot's new route to another node confirmed.
func (c *Checker) Track(s Slot, to *outbound.Destination) {
	c.added.Add(trackedRoute{s, to})
	c.requestRound()
}

// Revoke ends the confirmations that this node has given.
func (c *Checker) Revoke() {
	c.version.Add(1)
	c.requestRound()
}

func (c *Checker) round() {
	view, peers := c.members()
	version := c.version.Load()
	unconfirmed := c.unconfirmed(view, peers)
	for _, m := range view.Members {
		peer, known := peers[m.ID]
		if len(unconfirmed[m.ID]) == 0 && (!known || peer.acknowledged == version) {
			continue
		}
		c.requestRound()
		if view.Reachable(m.ID) {
			c.send(m.ID, envelope.RouteCheck{Version: version, Seen: peer.theirs, Routes: unconfirmed[m.ID]})
		}
	}
}

// members forgets the peers that are no longer members. It returns the view, and a copy of the other peers.
func (c *Checker) members() (*troupe.View, map[troupe.ID]peerVersions) {
	c.mu.Lock()
	defer c.mu.Unlock()
	view := c.node.View()
	maps.DeleteFunc(c.peers, func(id troupe.ID, _ peerVersions) bool {
		_, isMember := view.Member(id)
		return !isMember
	})
	return view, maps.Clone(c.peers)
}

// unconfirmed returns the routes that need a confirmation, by home. It skips the homes that have
// confirmed all routes at their present version.
func (c *Checker) unconfirmed(view *troupe.View, peers map[troupe.ID]peerVersions) map[troupe.ID][]envelope.Route {
	for _, r := range c.added.Take() {
		c.homes[r.to.Home] = homeRoutes{routes: append(c.homes[r.to.Home].routes, r)}
	}
	routes := map[troupe.ID][]envelope.Route{}
	for id, home := range c.homes {
		_, isMember := view.Member(id)
		version := max(peers[id].theirs, 1)
		if isMember && home.confirmed == version {
			continue
		}
		routes[id] = home.review(version)
		c.homes[id] = home
	}
	maps.DeleteFunc(c.homes, func(_ troupe.ID, home homeRoutes) bool { return len(home.routes) == 0 })
	return routes
}

// review drops the outdated routes, and returns those that are not confirmed at a version.
func (h *homeRoutes) review(version uint64) (unconfirmed []envelope.Route) {
	current := h.routes[:0]
	for _, r := range h.routes {
		route, confirmed, isCurrent := r.slot.Review(r.to)
		if isCurrent {
			current = append(current, r)
		}
		if isCurrent && confirmed < version {
			unconfirmed = append(unconfirmed, route)
		}
	}
	h.routes = current
	if len(unconfirmed) == 0 {
		h.confirmed = version
	}
	return unconfirmed
}

// send splits a check that does not fit into one frame.
func (c *Checker) send(to troupe.ID, check envelope.RouteCheck) {
	frame, routes := check.Append(nil), check.Routes
	if len(frame) > c.node.MaxPayload()/2 && len(routes) > 1 {
		for check.Routes = range slices.Chunk(routes, len(routes)/2) {
			c.send(to, check)
		}
	} else if port := c.port.Load(); port != nil {
		_ = port.Send(to, port.Lane(0), frame) // the next round repeats it
	}
}

// Receive implements mux.Handler.
func (c *Checker) Receive(from troupe.ID, _ peerlink.Lane, frame []byte) {
	check, err := envelope.ParseRouteCheck(frame)
	if err != nil {
		c.warnings.Warn("control message dropped", string(control.DropControl), slog.Any("from", from), slog.Any("error", err))
		return
	}
	if _, isMember := c.node.View().Member(from); !isMember {
		return // a round would forget it, so it must ask again
	}
	c.mu.Lock()
	c.peers[from] = peerVersions{max(c.peers[from].theirs, check.Version), max(c.peers[from].acknowledged, check.Seen)}
	c.mu.Unlock()
	c.requestRound()

	// The version is read first, so that it is outdated if a shard stops after its check.
	answer := envelope.RouteCheck{IsAnswer: true, Version: c.version.Load(), Seen: check.Version}
	for _, r := range check.Routes {
		switch s := c.slotOf(r); {
		case s == nil:
		case check.IsAnswer:
			s.Confirm(outbound.Destination{Home: from, Epoch: r.Epoch}, check.Version)
		case s.Check(from, r.Epoch):
			answer.Routes = append(answer.Routes, r)
		}
	}
	if !check.IsAnswer {
		c.send(from, answer)
	}
}
