package ring

import (
	"iter"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/placement"
)

// minRecovery is the shortest time for which a node that has regained its lease waits for the others
// to regain theirs.
const minRecovery = 5 * time.Second

// An assignment says which node should have each shard. Settings.Assign computes that from the leases
// and the current owners. This type adds the rules that keep shards away from older code while the
// nodes' versions differ.
//
// It only computes homes, and changes no lock or route. Its slices are indexed by shard number.
type assignment struct {
	homes      []member.ID // empty before the first computation
	history    []history
	mixedSince time.Time // since when the leases have had several versions; zero while they have one
}

// A history is what the assignment remembers of one shard.
type history struct {
	lastHost    lastHost  // this outlasts that node's lease
	vacantSince time.Time // when the shard was first needed while it was free; zero while it is locked
}

// An occupancy is the current state of a shard, as an input to the assignment.
type occupancy struct {
	owner    member.ID // of the latest known tenure; zero if none is known
	state    tenureState
	isFree   bool
	isNeeded bool
}

// homeOf returns the node that should have a shard, or zero if there is none.
func (a *assignment) homeOf(number int) member.ID {
	if number >= len(a.homes) {
		return member.ID{}
	}
	return a.homes[number]
}

// timeRollout takes a table that has just been read. It reports whether versions have differed for
// longer than limit.
func (a *assignment) timeRollout(t *table, limit time.Duration) (isOverdue bool) {
	if !t.hasMixedVersions() {
		a.mixedSince = time.Time{}
		return false
	}
	if a.mixedSince.IsZero() {
		a.mixedSince = t.readAt
	}
	return t.readAt.Sub(a.mixedSince) >= limit
}

// compute assigns all shards. shards yields those that this node knows, with their numbers.
func (a *assignment) compute(n *node, shards iter.Seq2[int, occupancy]) {
	candidates := candidatesOf(n)
	isRecovering := isRecovering(n)
	options := choice{
		members: candidates.members,
		holders: make([]member.Address, len(a.history)),
		hosts:   make([]lastHost, len(a.history)),
	}
	for number, o := range shards {
		h := &a.history[number]
		if o.state == tenureHeld {
			options.holders[number] = o.owner.Address
		}
		if host, hasLease := candidates.withLease[o.owner]; hasLease {
			h.recordHost(host)
		}
		// Nodes that remember different hosts can each leave a shard to the other. A shard that stays
		// vacant therefore gets the assigner's own answer, which is the same on all nodes of all releases.
		vacancy := h.timeVacancy(n.table.readAt, o, isRecovering)
		if vacancy <= n.set.Lease {
			options.hosts[number] = h.lastHost
		}
	}
	a.homes = a.homes[:0]
	for _, address := range a.chooseByVersion(n, candidates.runners, options) {
		a.homes = append(a.homes, candidates.byAddress[address])
	}
	if isRecovering {
		a.restoreHomes(n, shards)
	}
}

// chooseByVersion calls the assigner. While versions differ, it calls it once more without them, and
// chooses between the two results.
func (a *assignment) chooseByVersion(n *node, runners []placement.Runner, options choice) []member.Address {
	group := placement.Group{Name: n.set.Group, Shards: n.set.Shards}
	options.preferred = n.set.Assign.Assign(group, runners, options.holders)
	if a.mixedSince.IsZero() {
		return options.preferred
	}
	versionless := slices.Clone(runners)
	for i := range versionless {
		versionless[i].Version = ""
	}
	options.even = n.set.Assign.Assign(group, versionless, options.holders)
	if n.table.ignoresVersions() {
		return options.even
	}
	return options.homes()
}

// restoreHomes assigns each shard to its last owner, if that node can be expected back. After an
// outage of the store, the first node to return would otherwise take all shards, whatever its version.
func (a *assignment) restoreHomes(n *node, shards iter.Seq2[int, occupancy]) {
	for number, o := range shards {
		isExpectedBack := n.members.isAvailable(o.owner) && !n.table.isLeaving(o.owner)
		if number < len(a.homes) && o.state != tenureReleased && isExpectedBack {
			a.homes[number] = o.owner
		}
	}
}

// isRecovering reports whether this node has just regained its lease, and the hosts' versions differ.
func isRecovering(n *node) bool {
	view := n.members.view
	isRecent := n.table.readAt.Before(n.lease.regainedAt.Add(max(n.set.Lease, minRecovery)))
	if !isRecent || view == nil || n.lease.isLeaving() || !n.agreement.holds() {
		return false
	}
	self, _ := view.SelfMember()
	return slices.ContainsFunc(view.Members, func(m member.Member) bool {
		return m.DataCenter == self.DataCenter && m.HasRole(n.set.Role) && m.AppVersion != self.AppVersion
	})
}

func (h *history) recordHost(host lastHost) {
	isRemoved := host.UpNumber == 0 && host.ID == h.lastHost.ID
	if isRemoved { // a lease can outlast its member, whose age still counts
		host.Member = h.lastHost.Member
	}
	h.lastHost = host
}

// timeVacancy returns how long a shard has been both free and needed. The recovery from an outage of
// the store does not count.
func (h *history) timeVacancy(now time.Time, o occupancy, isRecovering bool) time.Duration {
	switch {
	case !o.isFree || isRecovering:
		h.vacantSince = time.Time{}
	case !h.vacantSince.IsZero():
		return now.Sub(h.vacantSince)
	case o.isNeeded:
		h.vacantSince = now
	}
	return 0
}

// candidates are the nodes that can be assigned a shard, in the forms that the computation needs.
type candidates struct {
	runners   []placement.Runner
	members   []member.Member
	byAddress map[member.Address]member.ID
	withLease map[member.ID]lastHost // this also has the nodes that take no shards
}

func candidatesOf(n *node) candidates {
	c := candidates{byAddress: map[member.Address]member.ID{}, withLease: map[member.ID]lastHost{}}
	for _, r := range slices.Backward(n.table.runners) { // of two leases at one address, the newer one counts
		host := hostOf(n, r)
		c.withLease[r.Node] = host
		_, isReplaced := c.byAddress[r.Node.Address]
		if host.isLeaving || isReplaced || !n.agreement.holds() || r.Agree != n.set.Agree {
			continue
		}
		c.runners = append(c.runners, r.runner())
		c.members = append(c.members, host.Member)
		c.byAddress[r.Node.Address] = r.Node
	}
	return c
}

// hostOf describes the node of a lease. Its age is that of the member, because an outage of the store
// reorders the leases.
func hostOf(n *node, r runner) lastHost {
	host := lastHost{isLeaving: r.Leaving || r.Node == n.self && n.lease.isLeaving()}
	if n.members.view != nil {
		host.Member, _ = n.members.view.Member(r.Node)
	}
	host.ID, host.AppVersion = r.Node, r.Version
	return host
}
