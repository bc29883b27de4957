package shardsim

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/shard/internal/coordinator"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/shard/internal/ring"
)

// A ledger knows everything and checks each step.
type ledger struct {
	w       *world
	strict  bool // order per sender must hold
	hosts   map[string]*node
	epochs  map[string]protocol.Epoch
	open    map[message]time.Time // accepted, not handled yet
	last    map[[2]string]int     // the newest handled of a sender, per shard
	seen    map[string]int        // how often a run went where it is interesting
	leaves  []time.Duration
	longest time.Duration  // that a message waited
	perHome map[string]int // how often a shard was hosted

	forgotten map[uint64]bool // terms
	// claimedWhenDown has the terms that a node claimed after the others had taken it for dead.
	claimedWhenDown map[uint64]bool

	// misled is set where nodes get false information, such as a restored database. A shard can
	// then have two hosts for a while, and its epochs can fall.
	misled bool
	// started lists the hosts on which each shard has started since the list was last cleared.
	started map[string][]*node
}

func newLedger(w *world) ledger {
	return ledger{
		w: w, hosts: map[string]*node{}, epochs: map[string]protocol.Epoch{}, open: map[message]time.Time{},
		last: map[[2]string]int{}, seen: map[string]int{}, perHome: map[string]int{}, forgotten: map[uint64]bool{},
		started: map[string][]*node{}, claimedWhenDown: map[uint64]bool{},
	}
}

func (m message) key() message { m.hops = 0; return m }

func (l *ledger) sent(n *node, p protocol.Packet) {
	l.seen["packets"]++
	if m, ok := p.Msg.(protocol.HostShards); ok && l.w.given != nil {
		for _, a := range m.Shards {
			l.w.given(n, p.To, a)
		}
	}
	if m, ok := p.Msg.(protocol.ShardsOffered); ok && !l.misled {
		for _, a := range m.Shards {
			if owner := l.w.db.owners[a.Tenure]; owner != n.id.String() {
				l.w.fail("%s says that it has released %v, which was granted to %q", n.name, a.Tenure, owner)
			}
		}
	}
}

// requested checks that no lock is released before its shard has ended.
func (l *ledger) requested(n *node, r ring.Request) {
	release, _ := r.(ring.ReleaseLocks)
	for _, lock := range release.Locks {
		if t := n.slot(lock.Shard).tenant; t != nil && t.epoch == lock.Epoch && !l.misled {
			l.w.fail("%s releases the lock of %s by %v while it hosts it", n.name, lock.Shard, lock.Epoch)
		}
	}
}

func (l *ledger) accepted(m message) {
	l.seen["accepted"]++
	l.open[m.key()] = l.w.now
}

// starts: nobody begins to work on a message whose shard has a newer owner.
func (l *ledger) starts(n *node, e protocol.Epoch, m message) {
	if l.w.db != nil && !l.misled && e.Less(l.epochs[m.shard]) {
		l.w.fail("%s starts to handle %v by %v, after %v was given", n.name, m, e, l.epochs[m.shard])
	}
}

func (l *ledger) handled(n *node, e protocol.Epoch, m message) {
	l.w.note("%s handles %v by %v", n.name, m, e)
	l.seen["handled"]++
	if l.w.db != nil && !l.misled && e.Less(l.epochs[m.shard]) {
		l.w.fail("%s writes to %s by %v, after %v was given", n.name, m.shard, e, l.epochs[m.shard])
	}
	since, ok := l.open[m.key()]
	l.longest = max(l.longest, l.w.now.Sub(since))
	if !ok {
		l.w.fail("%v is handled twice, now on %s by %v", m, n.name, e)
	}
	delete(l.open, m.key())
	sender := [2]string{m.from, m.shard}
	if l.strict && m.n != l.last[sender]+1 {
		l.w.fail("%v is handled on %s after #%d of the same sender", m, n.name, l.last[sender])
	}
	l.last[sender] = max(l.last[sender], m.n)
}

// hosted: never two hosts at a time, and each by a higher epoch than all before.
func (l *ledger) hosted(n *node, a region.Host) {
	l.seen["hosted"]++
	l.perHome[a.Shard]++
	n.hasHosted = true
	l.started[a.Shard] = append(l.started[a.Shard], n)
	if l.misled {
		return
	}
	if other := l.hosts[a.Shard]; other != nil && !other.dead && other.owns() {
		l.w.fail("%s hosts %s by %v while %s still does by %v", n.name, a.Shard, a.Epoch, other.name, l.epochs[a.Shard])
	}
	if n.declared != "" {
		l.w.fail("%s hosts %s, although it declares the type differently", n.name, a.Shard)
	}
	if !l.epochs[a.Shard].Less(a.Epoch) && l.remembers(l.epochs[a.Shard].Term) {
		l.w.fail("%s hosts %s by %v, after %v", n.name, a.Shard, a.Epoch, l.epochs[a.Shard])
	}
	l.hosts[a.Shard], l.epochs[a.Shard] = n, a.Epoch
}

// remembers reports whether later terms must be higher. Without a store, a term is forgotten with
// the last host that knew it, as in a full restart.
func (l *ledger) remembers(term uint64) bool {
	w := l.w
	if l.forgotten[term] && l.claimedWhenDown[term] {
		return false // the fence then refuses the lower epoch, and its coordinator takes a higher term
	}
	if !w.deploying || w.db != nil && l.seen["unraised"] == 0 {
		return true
	}
	return !l.forgotten[term]
}

// forget notes the terms that no remaining host knows.
func (l *ledger) forget() {
	var highest uint64
	for _, n := range l.w.alive() {
		if self, _ := n.selfMember(); self.HasRole("host") {
			highest = max(highest, n.region.Term())
		}
	}
	for _, e := range l.epochs {
		l.forgotten[e.Term] = l.forgotten[e.Term] || e.Term > highest
	}
}

func (l *ledger) unhosted(n *node, shard string) {
	if l.hosts[shard] == n {
		delete(l.hosts, shard)
	}
}

// ended: a node that is gone hosts nothing. One that left in good order has
// kept nothing back, unless there was nobody to give it to.
func (l *ledger) ended(n *node) {
	l.forget()
	for _, shard := range l.w.shards {
		l.unhosted(n, shard)
	}
}

func (l *ledger) left(n *node, took time.Duration) {
	l.leaves = append(l.leaves, took)
	if !n.left {
		l.w.note("%s goes without being clear", n.name)
		if l.strict {
			l.w.fail("%s was not clear a minute after it began to leave: %s", n.name, n.clutter())
		}
		return
	}
	for _, shard := range l.w.shards {
		if s := n.slots[shard]; s != nil && l.strict && len(s.carry)+len(s.buffer) > 0 {
			l.w.fail("%s leaves with %d messages for %s", n.name, len(s.carry)+len(s.buffer), shard)
		}
	}
}

func (l *ledger) regionEvent(e region.Event) {
	switch e.(type) {
	case region.MarkersMissing:
		l.seen["markers missing"]++
	case region.BacklogMissing:
		l.seen["carry missing"]++
	case region.Disagrees, region.ShardFenced:
	}
}

func (l *ledger) coordinatorEvent(n *node, e coordinator.Event) {
	switch e := e.(type) {
	case coordinator.TermBegan:
		l.claimedWhenDown[e.Term] = n.doomed
		l.seen["reigns"]++
	case coordinator.Superseded:
		l.seen["superseded"]++
	case coordinator.TermUnconfirmed:
		l.seen["unraised"]++
	case coordinator.HandoffSlow:
		l.seen["slow"]++
	case coordinator.HandoffAbandoned:
		l.seen["kept"]++
	case coordinator.HandoffForced:
		l.seen["ahead"]++
	case coordinator.DuplicateHost:
		l.seen["doubled"]++
	case coordinator.Moving:
		l.seen["moves"]++
	case coordinator.Recovered, coordinator.Resigned, coordinator.Placed, coordinator.Disagrees:
	}
}

func (l *ledger) ringEvent(n *node, e ring.Event) {
	switch e.(type) {
	case ring.LeaseEnded:
		l.seen["unseated"]++
		n.unseated, l.strict = true, false // what is stopped at once is not waited for
	case ring.StoreUnavailable:
		l.seen["away"]++
	case ring.HandoffSlow:
		l.seen["slow"]++
	case ring.HandoffAbandoned:
		l.seen["kept"]++
	case ring.HandoffForced:
		l.seen["ahead"]++
	case ring.Moving:
		l.seen["moves"]++
	case ring.LeaseAcquired, ring.StoreRecovered, ring.Disagrees, ring.Hosting, ring.Offered:
	}
}

// waiting are the accepted messages that nobody has handled. Those that a node
// sent just before it left may have met a host that left meanwhile.
func (l *ledger) waiting() []message {
	outlived := map[string]bool{}
	for _, n := range l.w.nodes {
		outlived[n.name] = n.outlived
	}
	var waiting []message
	for m := range maps.Keys(l.open) {
		if !outlived[m.from] {
			waiting = append(waiting, m)
		}
	}
	slices.SortFunc(waiting, func(a, b message) int { return l.open[a].Compare(l.open[b]) })
	return waiting
}
