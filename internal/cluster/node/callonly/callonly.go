// Package callonly finds the members for a node that only calls. That node never joins: it repeats
// a joiner's first question, which a member answers without recording anything. See "A node that
// only calls" in docs/design/links.md.
package callonly

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/storage/relay"
)

const askEvery = 500 * time.Millisecond

// ErrNeedsMember is the refusal of a feature that works only on a member.
var ErrNeedsMember = errors.New("this needs a member of the cluster, and the node has Config.CallOnly")

// Config connects a Contacts to its node.
type Config struct {
	Self     member.Member
	Cluster  string
	Patience time.Duration // with a silent member
	Send     func(gossip.Packet)
	Reject   func(lost, failed func(member.ID) bool) // fails the asks that wait for a lost node, or that a failed one has forwarded
	Ending   <-chan struct{}
}

// Contacts follows the members that answer a node. It is safe for concurrent use.
type Contacts struct {
	cfg     Config
	hurry   chan struct{} // starts the next round of questions
	refusal chan string

	mu      sync.Mutex
	roster  roster
	listed  []member.Address             // by discovery
	proven  member.ClusterID             // the cluster that is known to use this node's database
	members []member.Member              // never changed in place
	changed chan struct{}                // closed when members is replaced
	view    *member.View                 // see View; never changed in place
	leaves  []func(context.Context) bool // see OnLeave
}

// A Host is a node or a sandbox.
type Host interface {
	Component(key any, create func() any) any
}

type contactsKey struct{}

// Install gives a node its Contacts, which is nil for a member. It must precede any call of Of.
func Install(node Host, c *Contacts) { node.Component(contactsKey{}, func() any { return c }) }

// Of returns nil unless the host only calls.
func Of(h Host) *Contacts {
	return h.Component(contactsKey{}, func() any { return (*Contacts)(nil) }).(*Contacts)
}

// Is reports whether the host only calls.
func Is(h Host) bool { return Of(h) != nil }

// New returns Contacts that know no member before Run.
func New(cfg Config) *Contacts {
	return &Contacts{
		cfg: cfg, hurry: make(chan struct{}, 1), refusal: make(chan string, 1), changed: make(chan struct{}),
		view:   &member.View{Self: cfg.Self.ID},
		roster: roster{patience: max(cfg.Patience, 2*askEvery), peers: map[member.ID]*peer{}},
	}
}

// update calls f under the lock, and announces a change of the members.
func (c *Contacts) update(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	c.view = &member.View{Self: c.cfg.Self.ID, Members: c.roster.present(time.Now())}
	members := slices.DeleteFunc(slices.Clone(c.view.Members), func(m member.Member) bool { return m.Status != member.Up })
	if !slices.EqualFunc(members, c.members, func(a, b member.Member) bool { return a.ID == b.ID }) {
		close(c.changed)
		c.members, c.changed = members, make(chan struct{})
	}
}

// Run asks all known addresses in rounds, until ctx ends.
func (c *Contacts) Run(ctx context.Context) {
	request := gossip.InitJoin{Cluster: c.cfg.Cluster, Settings: []gossip.Setting{{Name: release.ProtocolSetting, Value: release.Protocol}}}
	for ctx.Err() == nil {
		now := time.Now()
		c.cfg.Reject(func(id member.ID) bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return !id.IsZero() && id != c.cfg.Self.ID && c.roster.watch(now, id).isLost(now)
		}, func(id member.ID) bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.roster.hasFailed(now, id)
		})
		var addresses []member.Address
		c.update(func() { addresses = append(c.roster.settle(now), c.listed...) })
		sorting.Func(addresses, member.Address.Compare)
		for _, a := range slices.Compact(addresses) {
			c.cfg.Send(gossip.Packet{To: member.ID{Address: a}, Msg: request})
		}
		wake.SleepUnless(ctx, c.hurry, askEvery)
	}
}

// SetListed takes the addresses that discovery has found.
func (c *Contacts) SetListed(addresses []member.Address) {
	c.update(func() {
		if !slices.Equal(c.listed, addresses) {
			wake.Signal(c.hurry)
		}
		c.listed = addresses
	})
}

// Receive takes a message of the membership. It reports whether that is an answer from a cluster whose
// database is not proven yet, which must pass the admission gate and then go to Admit.
func (c *Contacts) Receive(in gossip.Received) (unproven bool) {
	c.update(func() {
		switch m := in.Msg.(type) {
		case gossip.InitJoinNack:
			c.roster.answered(time.Now(), in.From, "", false)
		case gossip.InitJoinAck:
			if m.ID == c.proven {
				c.roster.answered(time.Now(), in.From, m.Release, true)
			}
			unproven = m.ID != c.proven && len(c.members) == 0 // calls never go to two clusters
		}
	})
	return unproven
}

// Admit takes an answer that the admission gate has checked.
func (c *Contacts) Admit(in gossip.Received) {
	ack, _ := in.Msg.(gossip.InitJoinAck)
	if err := release.CheckProtocol(c.cfg.Self.Release, ack.Release); err != nil {
		wake.Offer(c.refusal, fmt.Sprintf("%v (member %v)", err, in.From.Address))
		return
	}
	c.update(func() {
		switch {
		case in.OtherStore != "" && c.proven == 0:
			wake.Offer(c.refusal, in.OtherStore)
		case in.OtherStore == "" && len(c.members) == 0:
			c.proven = ack.ID
		}
	})
	c.Receive(in)
}

// Refusal delivers the reason why the node must stop. c may be nil.
func (c *Contacts) Refusal() <-chan string {
	if c == nil {
		return nil
	}
	return c.refusal
}

// LinkBroke reports that frames to or from a peer may be lost. c may be nil.
func (c *Contacts) LinkBroke(id member.ID) {
	if c != nil {
		c.update(func() { c.roster.linkBroke(time.Now(), id) })
	}
}

// Closed reports that a peer has closed its links in good order, after it had written all frames. c may be nil.
func (c *Contacts) Closed(id member.ID) {
	if c != nil {
		c.update(func() { c.roster.closed(id) })
	}
}

// Members returns the members that take calls, and a channel that is closed when they change.
func (c *Contacts) Members() ([]member.Member, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members, c.changed
}

// Connected reports whether a member takes calls.
func (c *Contacts) Connected() bool {
	members, _ := c.Members()
	return len(members) > 0
}

// Await returns once a member takes calls, the node ends or ctx ends. It reports the first.
func (c *Contacts) Await(ctx context.Context) bool {
	for {
		members, changed := c.Members()
		if len(members) > 0 {
			return true
		}
		select {
		case <-changed:
		case <-c.cfg.Ending:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// Releases returns a view for the release gate. That stays closed unless every listed address has answered
// as a member, because one that has not may run an older release.
func (c *Contacts) Releases() *member.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	unknown := func(a member.Address) bool {
		return !slices.ContainsFunc(c.members, func(m member.Member) bool { return m.Address == a })
	}
	v := &member.View{Self: c.cfg.Self.ID}
	if len(c.members) > 0 && !slices.ContainsFunc(c.listed, unknown) {
		v.Members = append(slices.Clone(c.members), c.cfg.Self)
		sorting.Func(v.Members, func(a, b member.Member) int { return a.ID.Compare(b.ID) })
	}
	return v
}

// Watch adds a host to the nodes that are asked in each round, although discovery may not list it.
func (c *Contacts) Watch(id member.ID) {
	if _, isWatched := c.View().Member(id); isWatched {
		return
	}
	c.update(func() {
		if c.roster.peers[id] == nil {
			c.roster.watch(time.Now(), id)
			wake.Signal(c.hurry)
		}
	})
}

// View returns the peers that were not lost in the last round. Those that take calls are Up.
func (c *Contacts) View() *member.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.view
}

// HasAnswered reports whether a peer has answered since its links last broke, and is not lost.
func (c *Contacts) HasAnswered(id member.ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.roster.peers[id]
	return p != nil && p.answered && !p.isLost(time.Now())
}

// OnLeave registers a function that passes on the unacknowledged messages, and reports whether it has succeeded.
func (c *Contacts) OnLeave(f func(context.Context) bool) {
	c.update(func() { c.leaves = append(c.leaves, f) })
}

// Leave runs the functions of OnLeave side by side, and reports whether all have succeeded.
func (c *Contacts) Leave(ctx context.Context) bool {
	c.mu.Lock()
	leaves := c.leaves
	c.mu.Unlock()
	results := make([]bool, len(leaves))
	var all sync.WaitGroup
	for i, leave := range leaves {
		all.Go(func() { results[i] = leave(ctx) })
	}
	all.Wait()
	return !slices.Contains(results, false)
}

// Waits reports that no member answers.
func (c *Contacts) Waits() []member.Wait {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.members) > 0 {
		return nil
	}
	w := member.Wait{
		What: member.WaitJoin, Why: "this node only calls, and no member of cluster " + c.cfg.Cluster + " answers it",
		Act: "start a member, check the cluster's name and store, and let the members connect back to " + c.cfg.Self.Address.String(),
	}
	if relay.IsAddress(c.cfg.Self.Address) {
		w.Act = "start a member, and check the cluster's name, store and secret"
	} else {
		w.Act += "; " + relay.Advice
	}
	for _, a := range c.listed {
		w.On = append(w.On, member.Blocker{Node: member.ID{Address: a}, Why: "has not answered as a member"})
	}
	return []member.Wait{w}
}
