package shard

import (
	"context"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/shard/internal/locate"
	"github.com/troupe-go/troupe/shard/internal/outbound"
)

// A locator is the [homeFinder] of a call-only node.
type locator struct {
	*locate.Locator
	router *router
}

// withoutHosting removes the settings that make a node work for a type. The members' Delivery
// applies; see [locate.Answer].
func (t config) withoutHosting() config {
	t.Ring, t.Remember, t.Always, t.Replicated, t.Delivery = nil, false, nil, false, AtLeastOnce
	return t
}

func newLocator(r *router) *locator {
	ask := func(member troupe.ID, shards []int, owners []troupe.ID) (locate.Answer, error) {
		return askAdmin(context.Background(), r.node.admin(), member, askLocations{Type: r.typ.Name, Shards: shards, Owners: owners})
	}
	return &locator{router: r, Locator: locate.New(locate.Config{
		Type: r.typ.Name, Self: r.self, Contacts: callonly.Of(r.node), Sender: r.sender,
		Slots: locatedSlots{&r.slots}, Stopped: r.control.Stopped(), Ask: ask,
	})}
}

// start runs the locator until the type ends.
func (l *locator) start() {
	l.Contacts.OnLeave(l.leave)
	observe.Of(l.router.node).Reporters.Add(l.Waits)
	go l.Run()
}

func (l *locator) want(string)                          { l.Review() }
func (l *locator) review()                              { l.Review() }
func (l *locator) view() *troupe.View                   { return l.Contacts.View() }
func (l *locator) receive(from troupe.ID, frame []byte) { l.Receive(from, frame) }

// leave copies the unacknowledged messages to members. It first waits for their routes, because an
// acknowledgement is more certain than a copy, and because no member may be running yet. That wait
// gets half of the time: the members also take messages for a shard that has no home.
func (l *locator) leave(ctx context.Context) (isComplete bool) {
	deadline, _ := ctx.Deadline()
	routing, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	for inTime := true; inTime && l.IsBuffering() && !l.router.hasReached(ended); {
		inTime = wake.Sleep(routing, settlePoll)
	}
	return l.router.departure.entrust(ctx) && !l.router.hasReached(ended)
}

// locatedSlots implements [locate.Slots].
type locatedSlots struct{ *slotTable }

func (t locatedSlots) Locked(yield func(locate.Slot) bool) {
	t.locked(func(s *slot) bool { return yield(locatedSlot{s}) })
}

func (t locatedSlots) Numbered(shard int) (_ locate.Slot, exists bool) {
	s, exists := t.numbered(shard)
	return locatedSlot{s}, exists
}

func (t locatedSlots) Named(shard string) (_ locate.Slot, exists bool) {
	s, exists := t.named(shard)
	return locatedSlot{s}, exists
}

// A locatedSlot implements [locate.Slot].
type locatedSlot struct{ *slot }

func (s locatedSlot) Number() int            { return s.number }
func (s locatedSlot) Route() *outbound.Route { return &s.route }
func (s locatedSlot) ClearRoute()            { s.clearRouteLocked() }
func (s locatedSlot) Flush(now time.Time)    { s.flushLocked(now) }
func (s locatedSlot) RequestHome()           { s.requestHomeLocked() }
