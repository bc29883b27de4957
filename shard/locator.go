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
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

const (
	lookUpEvery = 100 * time.Millisecond // the pause between two lookups of the same shard
	doubtAfter  = 250 * time.Millisecond // of an unanswered question, before its route is looked up again
	replyGrace  = 5 * time.Second        // for the reply of a former owner that has stopped answering
)

// A locator replaces placement on a call-only node. It asks any member where the shards live. The
// node then sends to the owners and redelivers as a member does, so no other node decides the
// outcome of its messages.
//
// The node takes no part in handoffs, so a job that has died delays no move. That is safe, because
// an owner refuses a numbered message for an epoch that it does not host, and passes its
// deduplication state on to its successor.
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
// applies; see [destination].
func (t config) withoutHosting() config {
	t.Ring, t.Remember, t.Always, t.Replicated, t.Delivery = nil, false, nil, false, AtLeastOnce
	return t
}

// newLocator returns nil on a member.
func newLocator(r *router) *locator {
	if !callonly.Is(r.node) {
		return nil
	}
	return &locator{router: r, contacts: callonly.Of(r.node), wanted: make(chan struct{}, 1)}
}

// start runs the locator until the type ends.
func (l *locator) start() {
	l.contacts.OnLeave(l.leave)
	observe.Of(l.router.node).Reporters.Add(l.waits)
	go l.run()
}

func (l *locator) want() { wake.Signal(l.wanted) }

func (l *locator) run() {
	lookedUp := map[int]time.Time{}
	for {
		members, changed := l.contacts.Members()
		doubtful, isBusy := l.review(members)
		maps.DeleteFunc(lookedUp, func(_ int, at time.Time) bool { return time.Since(at) >= lookUpEvery })
		doubtful = slices.DeleteFunc(doubtful, func(shard int) bool { return !lookedUp[shard].IsZero() })
		for _, shard := range doubtful {
			lookedUp[shard] = time.Now()
		}
		if len(doubtful) > 0 {
			l.lookUp(members, doubtful)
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

// review returns the shards whose messages need a lookup, and reports whether any messages wait.
func (l *locator) review(members []troupe.Member) (doubtful []int, isBusy bool) {
	for s := range l.router.slots.locked {
		to := s.route.target
		stays := to != nil && hasMember(members, to.home)
		waits := s.route.len()+s.out.Len() > 0
		// Numbered messages keep their route until there is another, because a host that is leaving
		// still handles and acknowledges them.
		if to != nil && !stays && (to.forwards || !waits) {
			s.clearRouteLocked()
		}
		if waits && (!stays || s.out.unanswered(doubtAfter)) {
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
func (l *locator) lookUp(members []troupe.Member, shards []int) {
	var best locations
	for _, id := range l.inTurn(members) {
		found, err := askAdmin(context.Background(), l.router.node.admin(), id, askLocations{Type: l.router.typ.Name, Shards: shards})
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
	for _, shard := range best.Moving { // as on a member, a handoff does not count towards DeliverWithin
		if s, exists := l.router.slots.numbered(shard); exists {
			s.mu.Lock()
			s.lastSign = time.Now()
			s.mu.Unlock()
		}
	}
	for _, at := range best.Shards {
		if changed := l.apply(at, best.From, members); changed {
			l.informant = best.From
		}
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
func (l *locator) apply(at location, from troupe.ID, members []troupe.Member) (changed bool) {
	s, exists := l.router.slots.numbered(at.Shard)
	if !exists {
		return false
	}
	to := destination{home: at.Home, epoch: at.Epoch}
	if at.Home.IsZero() {
		to = destination{home: from, forwards: true}
	}
	l.contacts.Watch(to.home)
	l.silent.record(at.Shard, to.home, hasMember(members, to.home), time.Now())
	s.mu.Lock()
	defer s.mu.Unlock()
	if !replaces(to, s.route.target, members) {
		return false
	}
	s.retargetLocked(&to, false)
	s.flushLocked(time.Now())
	return true
}

// replaces reports whether a reported destination takes the place of the current one, which may be nil.
func replaces(reported destination, current *destination, members []troupe.Member) bool {
	switch {
	case current == nil:
		return true
	case reported.forwards || current.forwards: // a change would reorder at-most-once messages
		return false
	case reported.epoch.Less(current.epoch): // the member is out of date, or the cluster is a new one
		return !hasMember(members, current.home) && hasMember(members, reported.home)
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
	s.mu.Lock()
	defer s.mu.Unlock()
	if to := s.route.target; to != nil && *to == (destination{home: from, epoch: stale.Epoch}) {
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
	for inTime := true; inTime && l.isBuffering() && !l.router.ended.Load(); {
		inTime = wake.Sleep(routing, ackEvery)
	}
	return l.router.departure.transferAll(ctx) && !l.router.ended.Load()
}

func (l *locator) isBuffering() bool {
	for s := range l.router.slots.locked {
		if s.route.len() > 0 {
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
