package coordinator

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// pins has the operators' pins during one term. Every region keeps them all and reports them to the
// next coordinator, so they outlast any node. The store also keeps them through a stop of all nodes.
//
// The invariant is that, of two pins for one shard, the one with the higher epoch wins.
type pins struct {
	set     *Settings
	members *members
	regions *regions

	byShard map[string]*pin
	homes   map[string]member.Address // the addresses of the pins that have one, for the strategy

	// unfinished has every pin that must still be sent, saved or carried out. The work after each input reads only these,
	// so that its cost does not grow with the pins that are finished.
	unfinished map[string]*pin

	inheritedMoves int // how many handoffs this term has begun for the pins of earlier terms
}

// defaultLimit is the default of [placement.External.Limit].
const defaultLimit = 100

// A pin is the latest pin of a shard, with its progress.
type pin struct {
	protocol.Pin

	unconfirmed member.Set // the regions that may not have it
	sendAt      time.Time  // when it is sent to them again
	storage     storageState

	isInherited bool // an earlier term has set it, and this one has begun no handoff for it

	isDone  bool          // it needs no handoff any more; only a rebalance then moves the shard back
	moveAt  time.Time     // no further handoff begins for it before this time
	moveGap time.Duration // this grows, because an abandoned handoff holds up the shard's messages
}

func (p *pin) isOlderThan(other *pin) bool {
	return cmp.Or(p.At.Compare(other.At), cmp.Compare(p.Shard, other.Shard)) < 0
}

type storageState uint8

const (
	unsaved storageState = iota
	saved
	fenced // the store refuses its epoch, because it has a later pin of another shard
)

func newPins(set *Settings, m *members, rs *regions) pins {
	return pins{
		set: set, members: m, regions: rs,
		byShard: map[string]*pin{}, homes: map[string]member.Address{}, unfinished: map[string]*pin{},
	}
}

// add replaces a shard's pin with one that the regions and the store have yet to get.
func (ps *pins) add(now time.Time, p protocol.Pin) {
	ps.put(&pin{Pin: p, unconfirmed: ps.regions.reported(), sendAt: now})
}

// load takes the pins of the store, at the beginning of a term.
func (ps *pins) load(now time.Time, stored []protocol.Pin) {
	for _, p := range stored {
		if ps.set.Exists(p.Shard) {
			ps.put(&pin{Pin: p, sendAt: now, storage: saved, isInherited: true})
		}
	}
}

func (ps *pins) put(p *pin) {
	ps.byShard[p.Shard], ps.unfinished[p.Shard] = p, p
	if p.To.Host == "" {
		delete(ps.homes, p.Shard)
	} else {
		ps.homes[p.Shard] = p.To
	}
}

// learn merges the pins of a region's first report, and notes which ones that region lacks.
func (ps *pins) learn(now time.Time, from member.ID, reported []protocol.Pin) {
	regionHas := make(map[string]protocol.Epoch, len(reported))
	for _, p := range reported {
		regionHas[p.Shard] = p.At
		if known := ps.byShard[p.Shard]; ps.set.Exists(p.Shard) && (known == nil || known.At.Less(p.At)) {
			ps.add(now, p)
			ps.byShard[p.Shard].isInherited = true
		}
	}
	for name, p := range ps.byShard { // any order: each pin changes by itself
		if regionHas[name].Less(p.At) {
			p.unconfirmed.Add(from)
			p.sendAt, ps.unfinished[name] = now, p
		} else {
			p.unconfirmed.Remove(from)
		}
	}
}

// distribute sends the pins to the regions that have not confirmed them.
func (ps *pins) distribute(now time.Time, out *outbox) {
	for _, p := range protocol.ByShard(ps.unfinished) {
		ps.sendIfDue(now, p, out)
	}
}

func (ps *pins) sendIfDue(now time.Time, p *pin, out *outbox) {
	if len(p.unconfirmed) == 0 || now.Before(p.sendAt) {
		return
	}
	p.sendAt = now.Add(ps.set.Retry)
	for _, id := range p.unconfirmed {
		out.send(id, protocol.KeepPins{Header: out.header(), Pins: []protocol.Pin{p.Pin}})
	}
}

// confirmed takes an entry of a region's PinsKept.
func (ps *pins) confirmed(from member.ID, kept protocol.Tenure) {
	if p := ps.byShard[kept.Shard]; p != nil && !kept.Epoch.Less(p.At) {
		p.unconfirmed.Remove(from)
	}
}

// oldestUnsaved returns the pin to save next, or nil. All pins share one fence in the store, which
// refuses a pin once it has a later one of any shard. They are therefore saved in the order of epochs.
func (ps *pins) oldestUnsaved() (oldest *pin) {
	if !ps.set.Stored {
		return nil
	}
	for _, p := range ps.unfinished { // any order: the result does not depend on it
		if p.storage == unsaved && (oldest == nil || p.isOlderThan(oldest)) {
			oldest = p
		}
	}
	return oldest
}

// stored takes the store's answer to a save that has not failed. term is the current one.
func (ps *pins) stored(answer PinSaved, term uint64) {
	p := ps.byShard[answer.Shard]
	if p == nil || answer.At.Less(p.At) {
		return // a later pin has replaced it
	}
	p.storage = saved
	// If a pin of this term is fenced, there is a later coordinator, which learns it from the regions.
	if answer.Fenced && p.At.Term < term {
		p.storage, ps.unfinished[p.Shard] = fenced, p
	}
}

// renewIfFenced gives a fenced pin an epoch that the store accepts. It waits for the end of recovery,
// because an unreported region could have a later pin of the shard, which the new epoch would override.
func (ps *pins) renewIfFenced(now time.Time, p *pin, e *epochs) {
	if p.storage == fenced && ps.regions.isRecovered {
		p.At, p.storage = e.next(), unsaved
		p.unconfirmed, p.sendAt = ps.regions.reported(), now
	}
}

// checkDone records whether a pin still needs a handoff. s is its shard, or nil.
func (ps *pins) checkDone(p *pin, s *shard, term uint64) {
	p.isDone = p.isDone || ps.needsNoHandoff(p, s, term)
	isStored := p.storage == saved || !ps.set.Stored && p.storage == unsaved
	if p.isDone && isStored && len(p.unconfirmed) == 0 {
		delete(ps.unfinished, p.Shard)
	}
}

func (ps *pins) needsNoHandoff(p *pin, s *shard, term uint64) bool {
	view := ps.members.view
	to, isMember := view.At(p.To)
	if !isMember || !ps.regions.isFit(to.ID) {
		mayBecomeFit := isMember && to.Status == member.Up && (ps.regions.isUnreported(to) || !view.Reachable(to.ID))
		return !mayBecomeFit
	}
	if s == nil { // it goes to its pin when it is first asked for, unless an unreported region has it
		return ps.regions.isRecovered
	}
	// An earlier coordinator knew the pin when it placed the shard elsewhere, so the node was unfit then.
	wasPlacedLater := p.At.Less(s.epoch) && s.epoch.Term < term
	isSettled := s.phase == running && ps.members.lives(s.host)
	return isSettled && (s.host == to.ID || wasPlacedLater)
}

// isRetryDue reports whether another handoff may begin for a pin. A handoff needs every region's
// acknowledgement, so none is retried while a member is unreachable.
func (ps *pins) isRetryDue(now time.Time, p *pin) bool {
	return !p.isDone && !now.Before(p.moveAt) && len(ps.members.view.Unreachable) == 0
}

// scheduleMove reports whether a shard must be handed off to reach its pin, and can be now. If so, it
// also sets the time of the next attempt.
func (ps *pins) scheduleMove(now time.Time, s *shard) (mustBegin bool) {
	address, isPinned := ps.homes[s.name]
	to, isMember := ps.members.view.At(address)
	if !isPinned || !isMember || !ps.regions.isFit(to.ID) || to.ID == s.host || !s.canBeginHandoff() {
		return false
	}
	p := ps.byShard[s.name]
	if p.isInherited {
		if ps.hasMovedOneRound() {
			p.isDone = true // a rebalance will move it
			return false
		}
		p.isInherited = false
		ps.inheritedMoves++
	}
	p.moveGap = max(2*ps.set.AckTimeout, timing.Double(p.moveGap, ps.set.RollOut))
	p.moveAt = now.Add(p.moveGap)
	return true
}

// hasMovedOneRound reports whether the remaining inherited pins must be left to rebalancing. A new
// coordinator cannot tell an interrupted move from a shard that was waiting its turn to move to a node
// that has joined. The latter must keep to External.Limit for each round, so the limit applies to both.
// Without rebalancing there is no limit, because nothing else would complete an interrupted move.
func (ps *pins) hasMovedOneRound() bool {
	external, _ := ps.set.Strategy.(placement.External)
	return ps.set.RebalanceEvery > 0 && ps.inheritedMoves >= cmp.Or(external.Limit, defaultLimit)
}

// needsTick reports whether a pin must still be sent, renewed or carried out.
func (ps *pins) needsTick() bool {
	for _, p := range ps.unfinished { // any order: the result does not depend on it
		if len(p.unconfirmed) > 0 || p.storage == fenced || !p.isDone {
			return true
		}
	}
	return false
}

// A pinSaver paces the saves of pins. It outlasts a term, so that only one save is ever in flight.
type pinSaver struct {
	isInFlight bool
	retryAt    time.Time // after a failure, no save begins before this time
}

// next returns the pin to save now, or nil.
func (s *pinSaver) next(now time.Time, ps *pins) *protocol.Pin {
	if s.isInFlight || now.Before(s.retryAt) {
		return nil
	}
	p := ps.oldestUnsaved()
	if p == nil {
		return nil
	}
	*s = pinSaver{isInFlight: true}
	return new(p.Pin)
}

// answered ends the save in flight, and reports whether the store has answered.
func (s *pinSaver) answered(now time.Time, answer PinSaved, retry time.Duration) bool {
	s.isInFlight = false
	hasFailed := !answer.Kept && !answer.Fenced
	if hasFailed {
		s.retryAt = now.Add(retry)
	}
	return !hasFailed
}

// wake returns when a failed save is repeated, or zero.
func (s *pinSaver) wake(ps *pins) time.Time {
	if s.isInFlight || ps.oldestUnsaved() == nil {
		return time.Time{}
	}
	return s.retryAt
}
