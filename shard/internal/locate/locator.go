// Package locate finds the homes of shards for a node that only calls. It has no lock of its own for
// routes, and takes that of one [Slot] at a time.
package locate

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

const (
	lookUpEvery = 100 * time.Millisecond // the pause between two lookups of the same shard
	doubtAfter  = 250 * time.Millisecond // of an owner's silence, before its route is looked up again
)

// A Slot is one shard on this node. Its other methods need its lock.
type Slot interface {
	sync.Locker
	Number() int
	Route() *outbound.Route
	ClearRoute()         // forgets the home
	Flush(now time.Time) // sends what waits, if the route allows that
	RequestHome()        // asks for a home if messages need one
}

// Slots has those of one type.
type Slots interface {
	// Locked yields the slots that are in use, each under its lock.
	Locked(yield func(Slot) bool)
	Numbered(shard int) (_ Slot, exists bool)
	Named(shard string) (_ Slot, exists bool)
}

// Config describes a [Locator].
type Config struct {
	Type     string
	Self     troupe.ID
	Contacts *callonly.Contacts
	Sender   *outbound.Sender
	Slots    Slots
	Stopped  <-chan struct{} // is closed when the type has ended
	// Ask asks a member for the homes of shards, and for the fates of owners.
	Ask func(member troupe.ID, shards []int, owners []troupe.ID) (Answer, error)
}

// A Locator replaces placement on a call-only node. It asks any member where the shards live. The
// node then sends to the owners and redelivers as a member does, so no other node decides the
// outcome of its messages.
//
// The node takes no part in handoffs, so a job that has died delays no move. That is safe, because
// an owner returns the requests that it has not handled, and those for an epoch that it does not host.
// Whether an owner is gone is for the members to say, since this node may merely be cut off from it.
type Locator struct {
	Config
	wanted   chan struct{} // a shard needs a route
	unserved atomic.Bool   // no member has answered the last lookup
	silent   silentHosts

	// Owned by Run.
	informant  troupe.ID // the member to ask first, or zero
	dataCenter string    // of the last answer that was used
}

// New returns a locator that is not running yet.
func New(cfg Config) *Locator { return &Locator{Config: cfg, wanted: make(chan struct{}, 1)} }

// Review has the routes examined soon.
func (l *Locator) Review() { wake.Signal(l.wanted) }

// Run looks up routes until the type ends.
func (l *Locator) Run() {
	lookedUp := map[int]time.Time{}
	for {
		members, changed := l.Contacts.Members()
		doubtful, isBusy := l.examine(members)
		maps.DeleteFunc(lookedUp, func(_ int, at time.Time) bool { return time.Since(at) >= lookUpEvery })
		doubtful = slices.DeleteFunc(doubtful, func(shard int) bool { return !lookedUp[shard].IsZero() })
		for _, shard := range doubtful {
			lookedUp[shard] = time.Now()
		}
		owners := slices.DeleteFunc(l.Sender.Owners(), func(node troupe.ID) bool { return hasMember(members, node) })
		if len(doubtful)+len(owners) > 0 {
			l.lookUp(members, doubtful, owners)
		}
		var again <-chan time.Time
		if isBusy {
			again = time.After(lookUpEvery)
		}
		select {
		case <-changed:
		case <-l.wanted:
		case <-again:
		case <-l.Stopped:
			return
		}
	}
}

// examine returns the shards whose messages need a lookup, and reports whether any messages wait.
func (l *Locator) examine(members []troupe.Member) (doubtful []int, isBusy bool) {
	for s := range l.Slots.Locked {
		to := s.Route().Target()
		stays := to != nil && hasMember(members, to.Home)
		status := s.Route().Status(time.Now())
		waits := !status.IsIdle()
		// Messages keep their route until there is another, because a host that is leaving still handles them.
		if to != nil && !stays && !waits {
			s.ClearRoute()
		}
		if waits && (!stays || status.IsBlocked || status.Silence >= doubtAfter) {
			doubtful = append(doubtful, s.Number())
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
func (l *Locator) lookUp(members []troupe.Member, shards []int, owners []troupe.ID) {
	var best Answer
	for _, id := range l.inTurn(members) {
		found, err := l.Ask(id, shards, owners)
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
	l.Sender.Once.Store(best.AtMostOnce)
	l.forget(best.Gone)
	for _, shard := range best.Moving { // as on a member, a handoff does not count towards DeliverWithin
		if s, exists := l.Slots.Numbered(shard); exists {
			s.Lock()
			s.Route().Alive(time.Now())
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
func (l *Locator) forget(gone []GoneOwner) {
	fates := map[troupe.ID]outbound.Fate{}
	for _, owner := range gone {
		if !l.Contacts.HasAnswered(owner.Node) {
			fates[owner.Node] = owner.Fate
		}
	}
	if len(fates) == 0 {
		return
	}
	l.Sender.Judge(func(node troupe.ID) outbound.Fate { return fates[node] }, time.Now())
	for s := range l.Slots.Locked {
		if to := s.Route().Target(); to != nil && fates[to.Home] != outbound.Alive {
			s.ClearRoute()
		}
		s.Flush(time.Now())
	}
	for node := range fates { // in any order
		l.Sender.Links.Link(node).Close()
	}
}

// inTurn returns the informant, and then the other members in a random order.
func (l *Locator) inTurn(members []troupe.Member) []troupe.ID {
	ids := member.SelectIDs(members, func(troupe.Member) bool { return true })
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	if i := slices.Index(ids, l.informant); i > 0 {
		ids[0], ids[i] = ids[i], ids[0]
	}
	return ids
}

// apply gives a shard the route that a member has reported, and reports whether that is new.
func (l *Locator) apply(at Location, members []troupe.Member) (changed bool) {
	s, exists := l.Slots.Numbered(at.Shard)
	if !exists {
		return false
	}
	to := outbound.Destination{Home: at.Home, Epoch: at.Epoch}
	l.Contacts.Watch(to.Home)
	l.silent.record(at.Shard, to.Home, hasMember(members, to.Home), time.Now())
	s.Lock()
	defer s.Unlock()
	if !replaces(to, s.Route().Target(), members) {
		return false
	}
	s.ClearRoute()
	s.Route().SetTarget(to, false)
	s.Flush(time.Now())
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

// Receive takes a control frame. Only a notice of a stale route concerns this node.
func (l *Locator) Receive(from troupe.ID, frame []byte) {
	message, _ := protocol.Decode(frame) // an undecodable frame is no such notice
	stale, isStale := message.(protocol.StaleRoute)
	if !isStale {
		return
	}
	s, exists := l.Slots.Named(stale.Shard)
	if !exists {
		return
	}
	s.Lock()
	defer s.Unlock()
	if to := s.Route().Target(); to != nil && *to == (outbound.Destination{Home: from, Epoch: stale.Epoch}) {
		s.ClearRoute()
		s.RequestHome()
	}
}

// IsBuffering reports whether a message waits for a route.
func (l *Locator) IsBuffering() bool {
	for s := range l.Slots.Locked {
		if s.Route().Queued() > 0 {
			return true
		}
	}
	return false
}

// Waits reports a type that no member serves, and the hosts that do not answer this node.
func (l *Locator) Waits() []troupe.Wait {
	members, _ := l.Contacts.Members()
	if len(members) == 0 { // the contacts report that
		return nil
	}
	name := l.Type
	if l.unserved.Load() && l.IsBuffering() {
		return []troupe.Wait{{
			What: protocol.WaitHome, Why: fmt.Sprintf("this node only calls, and has found no member that serves type %q", name),
			Act: "join the type on the members, under the same name",
		}}
	}
	hosts := l.silent.list(l.Contacts.HasAnswered, time.Now())
	if len(hosts) == 0 {
		return nil
	}
	return []troupe.Wait{{
		What: protocol.WaitHome, Why: fmt.Sprintf("this node only calls, and cannot reach all hosts of type %q", name), On: hosts,
		Act: "unless those hosts have crashed, let this node dial every member, and let every member dial " + l.Self.Address.String(),
	}}
}
