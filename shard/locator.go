package shard

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

const (
	lookUpEvery = 100 * time.Millisecond // the pause between two lookups of the same shard
	doubtAfter  = 250 * time.Millisecond // of an owner's silence, before its route is looked up again
)

// A locator replaces placement on a call-only node. It asks any member where the shards live. The
// node then sends to the owners and redelivers as a member does, so no other node decides the
// outcome of its messages.
//
// The node takes no part in handoffs, so a job that has died delays no move. That is safe, because
// an owner returns the requests that it has not handled, and those for an epoch that it does not host.
// Whether an owner is gone is for the members to say, since this node may merely be cut off from it.
type locator struct {
	router   *router
	contacts *callonly.Contacts
	wanted   chan struct{} // a shard needs a route
	unserved atomic.Bool   // no member has answered the last lookup
	silent   silentHosts

	// Owned by run.
	informant  troupe.ID // the member to ask first, or zero
	dataCenter string    // of the last answer that was used
}

// withoutHosting removes the settings that make a node work for a type. The members' Delivery
// applies; see [locations].
func (t config) withoutHosting() config {
	t.Ring, t.Remember, t.Always, t.Replicated, t.Delivery = nil, false, nil, false, AtLeastOnce
	return t
}

func newLocator(r *router) *locator {
	return &locator{router: r, contacts: callonly.Of(r.node), wanted: make(chan struct{}, 1)}
}

// start runs the locator until the type ends.
func (l *locator) start() {
	l.contacts.OnLeave(l.leave)
	observe.Of(l.router.node).Reporters.Add(l.waits)
	go l.run()
}

// The following methods, and receive, implement [homeFinder].

func (l *locator) want(string)        { l.review() }
func (l *locator) review()            { wake.Signal(l.wanted) }
func (l *locator) view() *troupe.View { return l.contacts.View() }

func (l *locator) run() {
	lookedUp := map[int]time.Time{}
	for {
		members, changed := l.contacts.Members()
		doubtful, isBusy := l.examine(members)
		maps.DeleteFunc(lookedUp, func(_ int, at time.Time) bool { return time.Since(at) >= lookUpEvery })
		doubtful = slices.DeleteFunc(doubtful, func(shard int) bool { return !lookedUp[shard].IsZero() })
		for _, shard := range doubtful {
			lookedUp[shard] = time.Now()
		}
		owners := slices.DeleteFunc(l.router.sender.Owners(), func(node troupe.ID) bool { return hasMember(members, node) })
		if len(doubtful)+len(owners) > 0 {
			l.lookUp(members, askLocations{Type: l.router.typ.Name, Shards: doubtful, Owners: owners})
		}
		var again <-chan time.Time
		if isBusy {
			again = time.After(lookUpEvery)
		}
		select {
		case <-changed:
		case <-l.wanted:
		case <-again:
		case <-l.router.control.Stopped():
			return
		}
	}
}

// examine returns the shards whose messages need a lookup, and reports whether any messages wait.
func (l *locator) examine(members []troupe.Member) (doubtful []int, isBusy bool) {
	for s := range l.router.slots.locked {
		to := s.route.Target()
		stays := to != nil && hasMember(members, to.Home)
		status := s.route.Status(time.Now())
		waits := !status.IsIdle()
		// Messages keep their route until there is another, because a host that is leaving still handles them.
		if to != nil && !stays && !waits {
			s.clearRouteLocked()
		}
		if waits && (!stays || status.IsBlocked || status.Silence >= doubtAfter) {
			doubtful = append(doubtful, s.number)
		}
		isBusy = isBusy || waits
	}
	return doubtful, isBusy
}

func hasMember(members []troupe.Member, id troupe.ID) bool {
	return slices.ContainsFunc(members, func(m troupe.Member) bool { return m.ID == id })
}

// lookUp asks the members in turn, and applies the first answer. Each data center has its own
// instances of an in-memory entity, so the node stays with one for as long as that answers.
func (l *locator) lookUp(members []troupe.Member, question askLocations) {
	var best locations
	for _, id := range l.inTurn(members) {
		found, err := askAdmin(context.Background(), l.router.node.admin(), id, question)
		if err != nil {
			continue
		}
		best = found
		if l.dataCenter == "" || found.DataCenter == l.dataCenter {
			break
		}
	}
	l.unserved.Store(best.From.IsZero())
	l.informant = troupe.ID{} // if no route changes, this member may be out of date
	if best.From.IsZero() {
		return
	}
	l.dataCenter = best.DataCenter
	l.router.sender.Once.Store(best.AtMostOnce)
	l.forget(best.Gone)
	for _, shard := range best.Moving { // as on a member, a handoff does not count towards DeliverWithin
		if s, exists := l.router.slots.numbered(shard); exists {
			s.Lock()
			s.route.Alive(time.Now())
			s.Unlock()
		}
	}
	for _, at := range best.Shards {
		if changed := l.apply(at, members); changed {
			l.informant = best.From
		}
	}
}

// forget gives up the owners that a member has reported as gone, and the routes to them. One that still
// answers this node is kept, because that member may be out of date.
func (l *locator) forget(gone []goneOwner) {
	r, fates := l.router, map[troupe.ID]outbound.Fate{}
	for _, owner := range gone {
		if !l.contacts.HasAnswered(owner.Node) {
			fates[owner.Node] = owner.Fate
		}
	}
	if len(fates) == 0 {
		return
	}
	r.sender.Judge(func(node troupe.ID) outbound.Fate { return fates[node] }, time.Now())
	for s := range r.slots.locked {
		if to := s.route.Target(); to != nil && fates[to.Home] != outbound.Alive {
			s.clearRouteLocked()
		}
		s.flushLocked(time.Now())
	}
	for node := range fates { // in any order
		r.links.Link(node).Close()
	}
}

// inTurn returns the informant, and then the other members in a random order.
func (l *locator) inTurn(members []troupe.Member) []troupe.ID {
	ids := member.SelectIDs(members, func(troupe.Member) bool { return true })
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	if i := slices.Index(ids, l.informant); i > 0 {
		ids[0], ids[i] = ids[i], ids[0]
	}
	return ids
}

// apply gives a shard the route that a member has reported, and reports whether that is new.
func (l *locator) apply(at location, members []troupe.Member) (changed bool) {
	s, exists := l.router.slots.numbered(at.Shard)
	if !exists {
		return false
	}
	to := outbound.Destination{Home: at.Home, Epoch: at.Epoch}
	l.contacts.Watch(to.Home)
	l.silent.record(at.Shard, to.Home, hasMember(members, to.Home), time.Now())
	s.Lock()
	defer s.Unlock()
	if !replaces(to, s.route.Target(), members) {
		return false
	}
	s.clearRouteLocked()
	s.route.SetTarget(to, false)
	s.flushLocked(time.Now())
	return true
}

// replaces reports whether a reported destination takes the place of the current one, which may be nil.
func replaces(reported outbound.Destination, current *outbound.Destination, members []troupe.Member) bool {
	switch {
	case current == nil:
		return true
	case reported.Epoch.Less(current.Epoch): // the member is out of date, or the cluster is a new one
		return !hasMember(members, current.Home) && hasMember(members, reported.Home)
	}
	return reported != *current
}

// receive takes a control frame. Only a notice of a stale route concerns this node.
func (l *locator) receive(from troupe.ID, frame []byte) {
	message, _ := protocol.Decode(frame) // an undecodable frame is no such notice
	stale, isStale := message.(protocol.StaleRoute)
	if !isStale {
		return
	}
	s, exists := l.router.slots.named(stale.Shard)
	if !exists {
		return
	}
	s.Lock()
	defer s.Unlock()
	if to := s.route.Target(); to != nil && *to == (outbound.Destination{Home: from, Epoch: stale.Epoch}) {
		s.clearRouteLocked()
		s.requestHomeLocked()
	}
}

// leave copies the unacknowledged messages to members. It first waits for their routes, because an
// acknowledgement is more certain than a copy, and because no member may be running yet. That wait
// gets half of the time: the members also take messages for a shard that has no home.
func (l *locator) leave(ctx context.Context) (isComplete bool) {
	deadline, _ := ctx.Deadline()
	routing, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	for inTime := true; inTime && l.isBuffering() && !l.router.hasReached(ended); {
		inTime = wake.Sleep(routing, settlePoll)
	}
	return l.router.departure.entrust(ctx) && !l.router.hasReached(ended)
}

func (l *locator) isBuffering() bool {
	for s := range l.router.slots.locked {
		if s.route.Queued() > 0 {
			return true
		}
	}
	return false
}

// waits reports a type that no member serves, and the hosts that do not answer this node.
func (l *locator) waits() []troupe.Wait {
	members, _ := l.contacts.Members()
	if len(members) == 0 { // the contacts report that
		return nil
	}
	name := l.router.typ.Name
	if l.unserved.Load() && l.isBuffering() {
		return []troupe.Wait{{
			What: WaitHome, Why: fmt.Sprintf("this node only calls, and has found no member that serves type %q", name),
			Act: "join the type on the members, under the same name",
		}}
	}
	hosts := l.silent.list(l.contacts.HasAnswered, time.Now())
	if len(hosts) == 0 {
		return nil
	}
	return []troupe.Wait{{
		What: WaitHome, Why: fmt.Sprintf("this node only calls, and cannot reach all hosts of type %q", name), On: hosts,
		Act: "unless those hosts have crashed, let this node dial every member, and let every member dial " + l.router.self.Address.String(),
	}}
}
