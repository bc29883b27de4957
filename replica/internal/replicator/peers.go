package replicator

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// A peer is another member.
type peer struct {
	member.Member
	node      lattice.Node
	reachable bool
	heard     bool // it runs a replicator
	absent    bool // it has reported that it runs none
	silent    bool // it has not answered a pull, nor sent anything since

	epoch    uint64 // its latest
	pulled   uint64 // its epoch when our last complete pull from it began
	synced   uint64 // our epoch at that time
	pulledUs uint64 // our epoch when its last complete pull from us began
}

func (p *peer) departing() bool { return p.Status == member.Down || p.Status == member.Exiting }

func (p *peer) contactable() bool { return p.reachable && p.Status != member.Down }

func (p *peer) responsive() bool { return p.contactable() && p.heard && !p.silent }

// peers tracks the other replicas and how current this node's exchange with them is.
type peers struct {
	self       member.Member // Status is 0 unless this node is a member
	maxPayload int
	out        *Output
	now        time.Time

	list    []*peer
	byID    map[member.ID]*peer
	members map[lattice.Node]bool

	cluster member.ClusterID
	// following are the other joiners of a cluster that this node has given up. They may come to this
	// one later and write on, so this node agrees to prune none of them until they have.
	following map[lattice.Node]bool

	// A new epoch begins whenever replicas may have missed each other's writes. Each peer then pulls
	// from this node, and this node from each peer.
	epoch   uint64
	changed time.Time
	pruner  member.ID // the oldest replica
	horizon int64     // the last time at which the replicas were stable
}

func (ps *peers) setView(v *member.View) {
	self, _ := v.SelfMember()
	self.ID = ps.self.ID
	if v.Cluster != ps.cluster {
		ps.changeCluster(v.Cluster)
	}
	before, changed := ps.byID, self.Status != ps.self.Status
	ps.self, ps.list, ps.byID = self, nil, map[member.ID]*peer{}
	ps.members = map[lattice.Node]bool{lattice.NodeOf(self.ID): true}
	for _, m := range v.Members {
		if m.ID == self.ID {
			continue
		}
		p := before[m.ID]
		if p == nil {
			p = &peer{node: lattice.NodeOf(m.ID)}
			ps.send(m.ID, message{kind: kindHello})
		}
		reachable := v.Reachable(m.ID)
		changed = changed || p.Status != m.Status || p.reachable != reachable
		p.Member, p.reachable = m, reachable
		ps.list, ps.byID[m.ID], ps.members[p.node] = append(ps.list, p), p, true
		delete(ps.following, p.node)
	}
	if changed || len(before) != len(ps.byID) {
		ps.newEpoch()
	}
}

func (ps *peers) changeCluster(id member.ClusterID) {
	ps.cluster = id
	if ps.following == nil {
		ps.following = map[lattice.Node]bool{}
	}
	for _, p := range ps.list {
		if p.UpNumber == member.NeverUp {
			ps.following[p.node] = true
		}
	}
}

func (ps *peers) newEpoch() {
	ps.epoch++
	ps.changed = ps.now
	oldest := ps.self
	for _, p := range ps.list {
		if !p.absent && p.CompareAge(oldest) < 0 {
			oldest = p.Member
		}
	}
	ps.pruner = oldest.ID
}

// stable reports whether the epoch has lasted for StableAfter, and this node has exchanged all data
// with every replica during it.
func (ps *peers) stable() bool {
	return ps.self.Status == member.Up && ps.now.Sub(ps.changed) >= StableAfter && !slices.ContainsFunc(ps.list, func(p *peer) bool {
		return !p.absent && (!p.responsive() || p.departing() || p.synced < ps.epoch || p.pulledUs < ps.epoch)
	})
}

func (ps *peers) removed(n lattice.Node) bool { return !ps.members[n] && !ps.following[n] }

// review confirms the announced marks that this node agrees with, and drops the others. It accepts
// a new owner only after the previous one is removed, and so can no longer deliver a pruned state.
func (ps *peers) review(ms marks) marks {
	return ms.rewrite(func(r lattice.Remnant, m mark) (mark, bool) {
		return m.seenBy(ps.self.ID), m.pruned() || m.owner == ps.pruner && ps.removed(r.Node())
	})
}

func (ps *peers) allSaw(m mark) bool {
	return !slices.ContainsFunc(ps.list, func(p *peer) bool { return !p.absent && !slices.Contains(m.seen, p.node) })
}

// budget is the size of the records at which a message is complete.
func (ps *peers) budget() int { return min(256<<10, ps.maxPayload/8) }

// fits reports whether e can be sent. Merges can grow a value beyond the limit of updates.
func (ps *peers) fits(e *Entry) bool {
	fits := int(e.Size) <= ps.maxPayload-2*ps.budget()
	if !fits {
		ps.out.drop(DropTooLarge, e.Key, ErrTooLarge)
	}
	return fits
}

func (ps *peers) send(to member.ID, m message) {
	m.epoch = ps.epoch
	if p := ps.byID[to]; p != nil {
		m.pulled = p.pulled
	}
	ps.out.Send = append(ps.out.Send, Packet{To: to, Data: m.encode(), Bulk: m.kind == kindRecords && m.id != 0})
}
