package shard

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
)

// searchEvery is the pause between two searches for a member that has the type.
const searchEvery = 250 * time.Millisecond

// A forwarder replaces placement on a node that only calls. It routes all shards to one member, without an
// epoch. That member passes each message on, as it does after any stale route, and the owner replies directly.
// Using one member keeps the messages in order.
type forwarder struct {
	router   *router
	contacts *callonly.Contacts
	wanted   chan struct{}             // a shard needs a route
	through  atomic.Pointer[troupe.ID] // nil while there is none
}

// withoutHosting removes the settings that make a node work for a type. Members keep the state of redelivery only
// for each other, so the delivery is at most once.
func (t config) withoutHosting() config {
	t.Ring, t.Remember, t.Always, t.Replicated, t.Delivery = nil, false, nil, false, AtMostOnce
	return t
}

// newForwarder returns nil on a member.
func newForwarder(r *router) *forwarder {
	if !callonly.Is(r.node) {
		return nil
	}
	return &forwarder{router: r, contacts: callonly.Of(r.node), wanted: make(chan struct{}, 1)}
}

// start runs the forwarder until the type ends.
func (f *forwarder) start() {
	f.contacts.AddQueue(f.hasUnsent)
	observe.Of(f.router.node).Reporters.Add(f.waits)
	go f.run()
}

func (f *forwarder) hasUnsent() bool { return f.router.budget.Len() > 0 }

func (f *forwarder) want() { wake.Signal(f.wanted) }

func (f *forwarder) run() {
	for {
		members, changed := f.contacts.Members()
		to := f.through.Load()
		if to != nil && !slices.ContainsFunc(members, func(m troupe.Member) bool { return m.ID == *to }) {
			to = nil
			f.route(nil)
		}
		var again <-chan time.Time
		wanted := f.wanted
		if to == nil && f.hasUnsent() {
			to = f.search(members)
			again, wanted = time.After(searchEvery), nil // more messages must not cause more searches
		}
		if to != nil {
			f.route(to)
			wanted = f.wanted
		}
		select {
		case <-changed:
		case <-wanted:
		case <-again:
		case <-f.router.control.Stopped():
			return
		}
	}
}

// search returns a random member that can route the type, or nil.
func (f *forwarder) search(members []troupe.Member) *troupe.ID {
	for _, i := range rand.Perm(len(members)) {
		stats, err := askAdmin(context.Background(), f.router.node.admin(), members[i].ID, askStats{Type: f.router.typ.Name})
		if err == nil && stats.Registered {
			return &members[i].ID
		}
	}
	return nil
}

// route gives a member to the shards that have none. With nil, it makes all shards buffer.
func (f *forwarder) route(to *troupe.ID) {
	f.through.Store(to)
	for s := range f.router.slots.locked {
		if to == nil {
			s.clearRouteLocked()
		} else if s.route.target == nil {
			s.retargetLocked(&destination{home: *to}, false)
			s.flushLocked(time.Now())
		}
	}
}

// reportQueued informs a node that only calls that its ask has reached the entity's host, if the ask has no deadline.
// It is then handled even if that node stops waiting.
func (r *router) reportQueued(p *message) {
	if o := p.origin; o != nil && p.deadline.IsZero() && !r.member(o.asker) {
		remote.ReportQueued(r.node.Replier(o.asker, o.correlation))
	}
}

func (f *forwarder) waits() []troupe.Wait {
	if f.through.Load() != nil || !f.hasUnsent() || !f.contacts.Connected() {
		return nil
	}
	return []troupe.Wait{{
		What: WaitHome, Why: fmt.Sprintf("this node only calls, and has found no member that serves type %q", f.router.typ.Name),
		Act: "join the type on the members, under the same name",
	}}
}
