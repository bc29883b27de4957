package coordinator

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A wish is that of somebody outside, and which regions may not know of it yet.
type wish struct {
	protocol.Pin
	missing nodes
	due     time.Time // when they are told again
	saved   bool      // in the store, if there is one
	fenced  bool      // the store has refused its epoch, because it has a later pin of another shard

	followed bool          // the shard has reached the address, or no region there can take it
	moveDue  time.Time     // no handoff begins for it before this time
	moveGap  time.Duration // grows with each handoff, because an abandoned one holds up the shard's messages
}

// wished takes in a wish of somebody outside. It stands until another is made for
// the shard, over changes of the coordinator and restarts of nodes: see
// [protocol.Pin]. What can be moved at once is.
func (c *Core) wished(now time.Time, in Pin) error {
	r := c.reign
	if err := c.decides(in.Shard); err != nil {
		return err
	}
	to, at := c.view.At(in.To)
	if in.Now && !at {
		return fmt.Errorf("%w: there is no member at %s", ErrUnfit, in.To)
	}
	if in.Now {
		if why := c.unfit(to.ID); why != "" {
			return fmt.Errorf("%w: %s %s", ErrUnfit, to.ID, why)
		}
	}
	r.wish(&wish{Pin: protocol.Pin{Shard: in.Shard, To: in.To, At: r.epoch()}, due: now, missing: c.registered()})
	c.tellWishes(now)
	if s, ok := r.shards[in.Shard]; ok { // what nobody has asked for goes there when somebody does
		if in.To.Host != "" {
			s.shuns = member.ID{} // the pin is newer than any release
		}
		c.heed(now, s)
	}
	return nil
}

// release takes a wish back and has the shard handed over, to another node if
// there is one: whoever the strategy names.
func (c *Core) release(now time.Time, name string) error {
	r := c.reign
	if err := c.decides(name); err != nil {
		return err
	}
	s, ok := r.shards[name]
	if !ok {
		return fmt.Errorf("%w: shard %s is unallocated and has no waiting messages", ErrUnsettled, name)
	}
	h, ok := c.settled(s)
	if !ok {
		text := "it has no home"
		if why := c.Why(name); len(why) > 0 {
			text = why[0].String()
		}
		return fmt.Errorf("%w: shard %s: %s", ErrUnsettled, name, text)
	}
	if len(c.candidates()) == 0 {
		return fmt.Errorf("%w: shard %s: no node can take it", ErrUnfit, name)
	}
	if _, wished := r.wishes[name]; wished {
		if err := c.wished(now, Pin{Shard: name}); err != nil {
			return err
		}
	}
	s.shuns = h.Node
	c.begin(now, s)
	return nil
}

// decides tells why this node cannot answer for the shard, if it cannot.
func (c *Core) decides(name string) error {
	switch {
	case c.reign == nil:
		return ErrNotCoordinator
	case !c.set.Exists(name):
		return fmt.Errorf("%w: %q", ErrNoShard, name)
	}
	return nil
}

// heed hands over a shard that is not where it is wished, if a region there can
// take it.
func (c *Core) heed(now time.Time, s *shard) {
	h, ok := c.home(s)
	to, wished := c.wishedRegion(s.name)
	if ok && wished && to != h.Node && s.started && s.move == nil {
		w := c.reign.wishes[s.name]
		w.moveGap = max(2*c.set.AckTimeout, timing.Double(w.moveGap, c.set.RollOut))
		w.moveDue = now.Add(w.moveGap)
		c.begin(now, s)
	}
}

// followWishes completes the pins that could not be carried out at once, whether or not rebalancing
// is on. The shard may have been starting, its handoff abandoned, or the coordinator replaced.
func (c *Core) followWishes(now time.Time) {
	r := c.reign
	for _, w := range protocol.ByShard(r.wishes) {
		if w.fenced && r.surveyed { // all hosts have reported, so the shard has no later pin
			w.At, w.fenced, w.missing, w.due = r.epoch(), false, c.registered(), now
		}
		w.followed = w.followed || c.isFollowed(w)
		if s := r.shards[w.Shard]; s != nil && !w.followed && !now.Before(w.moveDue) && len(c.view.Unreachable) == 0 {
			c.heed(now, s)
		}
	}
}

// isFollowed reports whether a pin needs no handoff any more. From then on, only a rebalance moves
// its shard back.
func (c *Core) isFollowed(w *wish) bool {
	to, isMember := c.view.At(w.To)
	if !isMember || c.unfit(to.ID) != "" {
		mayBecomeFit := isMember && to.Status == member.Up && (c.unheard(to) || !c.view.Reachable(to.ID))
		return !mayBecomeFit
	}
	s := c.reign.shards[w.Shard]
	if s == nil {
		return c.reign.surveyed
	}
	h, isSettled := c.settled(s)
	wasPlacedKnowingly := w.At.Less(s.epoch) && s.epoch.Term < c.reign.term
	return isSettled && (h.Node == to.ID || wasPlacedKnowingly)
}

// wishedRegion is where a shard is wished, if it can go there now.
func (c *Core) wishedRegion(name string) (member.ID, bool) {
	w := c.reign.wishes[name]
	if w == nil || w.To.Host == "" {
		return member.ID{}, false
	}
	m, ok := c.view.At(w.To)
	return m.ID, ok && c.unfit(m.ID) == ""
}

// registered lists the regions that have reported, in order.
func (c *Core) registered() []member.ID {
	return member.SelectIDs(c.view.Members, func(m member.Member) bool {
		p := c.reign.parties[m.ID]
		return p != nil && p.answered && c.lives(m.ID)
	})
}

// learnWishes takes in what a region keeps, in its first report of the term. Of
// what it does not know it is told, and so are the others of what they may not.
func (c *Core) learnWishes(now time.Time, from member.ID, kept []protocol.Pin) {
	r := c.reign
	has := make(map[string]protocol.Epoch, len(kept))
	for _, k := range kept {
		has[k.Shard] = k.At
		if w := r.wishes[k.Shard]; c.set.Exists(k.Shard) && (w == nil || w.At.Less(k.At)) {
			r.wish(&wish{Pin: k, due: now, missing: c.registered()})
		}
	}
	for name, w := range r.wishes { // any order: nothing is put out
		if has[name].Less(w.At) {
			w.missing.Add(from)
			w.due = now
		} else {
			w.missing.Remove(from)
		}
	}
}

// tellWishes tells the regions of wishes until they have confirmed that they keep
// them.
func (c *Core) tellWishes(now time.Time) {
	for _, w := range protocol.ByShard(c.reign.wishes) {
		if len(w.missing) == 0 || now.Before(w.due) {
			continue
		}
		w.due = now.Add(c.set.Retry)
		for _, id := range w.missing {
			c.say(id, protocol.KeepPins{Header: c.reign.head(), Pins: []protocol.Pin{w.Pin}})
		}
	}
}

func (c *Core) wishKept(from member.ID, k protocol.Tenure) {
	if w := c.reign.wishes[k.Shard]; w != nil && !k.Epoch.Less(w.At) {
		w.missing.Remove(from)
	}
}

// unkept tells whether some region has not confirmed a wish, or a wish has more to do.
func (r *reign) unkept() bool {
	for _, w := range r.wishes { // any order: only whether there is one
		if len(w.missing) > 0 || w.fenced || !w.followed {
			return true
		}
	}
	return false
}

// strategy is that of the type; shards whose home is wished go before it.
func (c *Core) strategy(s placement.State) placement.Strategy {
	if _, external := c.set.Strategy.(placement.External); external || len(s.Homes) == 0 {
		return c.set.Strategy
	}
	return placement.External{Otherwise: c.set.Strategy}
}

// wish puts a wish in the place of an older one.
func (r *reign) wish(w *wish) {
	r.wishes[w.Shard] = w
	if w.To.Host == "" {
		delete(r.homes, w.Shard)
	} else {
		r.homes[w.Shard] = w.To
	}
}
