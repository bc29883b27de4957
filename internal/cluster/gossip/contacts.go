package gossip

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// contacts holds the nodes that may know the cluster, and their last answers. It outlives the join,
// because discovery keeps updating it, and the leader invites the seeds that are not members.
//
// Nodes without a first seed vote on which of them bootstraps a cluster. Every InitJoin and
// InitJoinNack carries its sender's choice: the lowest address that it hears from. A node bootstraps
// when enough have chosen it for Times.SeedTimeout. Two nodes can win if not all hear each other, so
// no member becomes Up until State.Quorum nodes have joined, and the other cluster is superseded.
//
// Invariant: seeds has at most maxSeeds entries, no address twice, and never this node's.
type contacts struct {
	cfg   *Config
	mode  joinMode
	seeds []seed

	configured []configuredSeed // of JoinSeeds, in their order

	firstSeed bool      // this node is the first of the configured seeds, and so may bootstrap
	wasAsked  bool      // another node that looks for the cluster has found this one
	rules     voteRules // for byDiscovery
	abstains  bool      // a listed seed may be Up in a cluster that this node has given up
	electedAt time.Time // since when this node has had enough votes; zero while it has not

	// translated says that the first seed, or the only contact, may be a load balancer. Each node would
	// then find other ones behind it, so this node neither bootstraps nor votes.
	translated bool

	inviteAt time.Time
}

// A joinMode says where the seeds come from, and so which node may bootstrap a cluster.
type joinMode uint8

const (
	byAddress   joinMode = iota // there are no seeds, because one member was named
	bySeeds                     // the first seed bootstraps
	byDiscovery                 // the vote or the store chooses a node
)

// voteRules are the conditions of the bootstrap vote; see [JoinContacts].
type voteRules struct {
	required     int // zero: the store chooses, and there is no vote
	dualStack    bool
	unanimous    bool
	selfUnlisted bool
}

// A configuredSeed is an entry of the list of seeds, with the nodes that it stands for.
type configuredSeed struct {
	member.Address
	nodes  []member.Address // only Address, unless that is an alias
	detour bool             // see SeedIdentified
}

// A seed is a node that may know the cluster.
type seed struct {
	member.Address
	listed   bool           // configuration or discovery names it; otherwise it has contacted this node
	nackedAt time.Time      // when it last said that it is not a member
	choice   member.Address // its vote at that time, if any
	refusal  string         // why it refuses links for good, if it does
	lockedAt time.Time      // when it last failed the transport's handshake, or declined this node
	broken   member.ID      // the incarnation at this address whose link broke, until it answers again
	moved    bool           // an alias has begun to lead to it, and it has not been a member since
	declined string         // why it has declined this node; see InitJoinNack
}

const (
	maxSeeds   = 1024
	voteRounds = 3 // a vote expires after this many times Times.JoinRetry
)

// reset forgets all seeds and answers.
func (c *contacts) reset(mode joinMode) { *c = contacts{cfg: c.cfg, mode: mode} }

// useSeeds starts over with a list of seeds, which must not be empty.
func (c *contacts) useSeeds(addresses []member.Address) {
	c.reset(bySeeds)
	c.firstSeed = addresses[0] == c.cfg.Self.Address
	for _, a := range addresses {
		c.configured = append(c.configured, configuredSeed{Address: a, nodes: []member.Address{a}})
	}
	c.list(addresses)
}

// identified replaces a configured seed by the nodes behind it, and reports whether there is such a seed.
func (c *contacts) identified(in SeedIdentified) (isConfigured bool) {
	var addresses []member.Address
	for i := range c.configured {
		s := &c.configured[i]
		if s.Address == in.Seed {
			s.nodes, s.detour, isConfigured = in.Nodes, in.Detour, true
		}
		addresses = append(addresses, s.nodes...)
	}
	if !isConfigured {
		return false
	}
	c.list(addresses)
	for _, a := range in.Nodes {
		if s := findSeed(c.seeds, a); s != nil {
			s.moved = true
		}
	}
	first := c.configured[0].nodes
	c.translated = c.translated || in.Translated && in.Seed == c.configured[0].Address
	c.firstSeed = c.mode == bySeeds && len(first) == 1 && first[0] == c.cfg.Self.Address
	return true
}

// hasConfiguredSeeds stays true after startVote. Such seeds ask only each other when they restart, so the members must
// still invite them.
func (c *contacts) hasConfiguredSeeds() bool { return c.mode == bySeeds || len(c.configured) > 0 }

// awaitsJoiner reports whether this node is the first seed only through an address that it does not advertise, and no other
// node has asked it yet. The name may lead each node to itself, as one for a loopback address does.
func (c *contacts) awaitsJoiner() bool {
	return c.isFirstByAlias() && c.configured[0].detour && !c.wasAsked
}

// isFirstByAlias reports whether this node is the first seed only because a lookup says so.
func (c *contacts) isFirstByAlias() bool {
	return c.firstSeed && len(c.configured) > 0 && c.configured[0].Address != c.cfg.Self.Address
}

// startVote gives up the rule of the first seed, because its name leads to several nodes. A single
// vote is never enough, since each of them may have looked the name up before the others were listed.
func (c *contacts) startVote() {
	c.mode, c.firstSeed, c.rules = byDiscovery, false, voteRules{required: 2}
}

// discovered applies a result of discovery, unless the node was told to join in another way.
func (c *contacts) discovered(in JoinContacts) {
	if c.mode != byDiscovery {
		return
	}
	c.rules = voteRules{
		required:     min(in.Required, maxSeeds),
		dualStack:    in.DualStack,
		unanimous:    in.Unanimous,
		selfUnlisted: !slices.Contains(in.Contacts, c.cfg.Self.Address),
	}
	c.translated = c.translated || in.Translated
	c.list(in.Contacts)
}

// list replaces the listed seeds. It keeps the answers of those that stay, and the unlisted seeds.
func (c *contacts) list(addresses []member.Address) {
	old := c.seeds
	c.seeds = nil
	for _, a := range addresses {
		s := seed{Address: a}
		if known := findSeed(old, a); known != nil {
			s = *known
		}
		s.listed = true
		c.add(s)
	}
	for _, s := range old {
		if !s.listed {
			c.add(s)
		}
	}
}

func (c *contacts) add(s seed) {
	if s.Address != c.cfg.Self.Address && len(c.seeds) < maxSeeds && findSeed(c.seeds, s.Address) == nil {
		c.seeds = append(c.seeds, s)
	}
}

func findSeed(seeds []seed, a member.Address) *seed {
	if i := slices.IndexFunc(seeds, func(s seed) bool { return s.Address == a }); i >= 0 {
		return &seeds[i]
	}
	return nil
}

func (c *contacts) addresses() (all []member.Address) {
	for _, s := range c.seeds {
		all = append(all, s.Address)
	}
	return all
}

// startRound requires new answers from configured seeds. Votes expire by themselves.
func (c *contacts) startRound() {
	if c.mode == bySeeds {
		for i := range c.seeds {
			c.seeds[i].nackedAt = time.Time{}
		}
	}
}

// recordNack records that a node is not a member. A voter becomes a seed even if it is not listed,
// because discovery may give each node a different list.
func (c *contacts) recordNack(now time.Time, from, choice member.Address) {
	if c.mode == byDiscovery && !choice.IsZero() {
		c.add(seed{Address: from})
	}
	if s := findSeed(c.seeds, from); s != nil {
		s.nackedAt, s.choice, s.refusal, s.declined = now, choice, "", ""
	}
}

func (c *contacts) recordRefusal(a member.Address, text string) {
	if s := findSeed(c.seeds, a); s != nil {
		s.refusal = text
	}
}

func (c *contacts) recordLocked(now time.Time, a member.Address) {
	if s := findSeed(c.seeds, a); s != nil {
		s.lockedAt = now
	}
}

// recordDeclined records that a seed is a member, but cannot admit this node.
func (c *contacts) recordDeclined(now time.Time, a member.Address, reason string) {
	if s := findSeed(c.seeds, a); s != nil {
		s.lockedAt, s.nackedAt, s.declined = now, time.Time{}, reason
	}
}

func (c *contacts) allNacked() bool {
	return !slices.ContainsFunc(c.seeds, func(s seed) bool { return s.nackedAt.IsZero() })
}

func (c *contacts) allRefuse() bool {
	return len(c.seeds) > 0 && !slices.ContainsFunc(c.seeds, func(s seed) bool { return s.refusal == "" })
}

// anyLocked reports whether a seed has run recently, and is or may be a member that cannot admit this node.
func (c *contacts) anyLocked(now time.Time) bool {
	return slices.ContainsFunc(c.seeds, func(s seed) bool {
		return s.lockedAt.After(s.nackedAt) && now.Sub(s.lockedAt) < c.cfg.Times.SeedTimeout
	})
}

// choice returns this node's vote, or zero if there is no vote.
func (c *contacts) choice(now time.Time) member.Address {
	if c.rules.required == 0 || c.abstains || c.translated {
		return member.Address{}
	}
	lowest := c.cfg.Self.Address
	for _, s := range c.seeds {
		if c.isVoter(now, s) && s.Address.Compare(lowest) < 0 {
			lowest = s.Address
		}
	}
	return lowest
}

func (c *contacts) isVoter(now time.Time, s seed) bool {
	return !s.choice.IsZero() && now.Sub(s.nackedAt) < voteRounds*c.cfg.Times.JoinRetry
}

// abstainFor withholds this node's vote while discovery lists any of these members. A lone member can
// outlive a partition, and its joiners must not form a second cluster meanwhile.
func (c *contacts) abstainFor(members []member.ID) {
	c.abstains = slices.ContainsFunc(members, func(id member.ID) bool {
		s := findSeed(c.seeds, id.Address)
		return s != nil && s.listed
	})
}

// updateVote drops unlisted seeds that have fallen silent, and reports whether this node has been
// elected for long enough to bootstrap.
func (c *contacts) updateVote(now time.Time) (won bool) {
	c.seeds = slices.DeleteFunc(c.seeds, func(s seed) bool { return !s.listed && !c.isVoter(now, s) })
	if !c.isElected(now) {
		c.electedAt = time.Time{}
		return false
	}
	if c.electedAt.IsZero() {
		c.electedAt = now
	}
	return now.Sub(c.electedAt) >= c.cfg.Times.SeedTimeout
}

func (c *contacts) isElected(now time.Time) bool {
	if c.choice(now) != c.cfg.Self.Address || c.anyLocked(now) {
		return false
	}
	votes := 1
	for _, s := range c.seeds {
		if c.isVoter(now, s) && s.choice == c.cfg.Self.Address {
			votes++
		}
	}
	byAll := !c.rules.selfUnlisted && votes > len(c.seeds)
	return votes >= c.quorum() && (byAll || !c.rules.unanimous)
}

// quorum returns how many nodes must vote for this one, and then join its cluster.
func (c *contacts) quorum() int { return max(c.rules.required, c.knownNodes()/2+1) }

// knownNodes counts the nodes behind the seeds, and this one. An address that has not answered may
// belong to a node that is also listed in the other IP family.
func (c *contacts) knownNodes() int {
	if !c.rules.dualStack {
		return 1 + len(c.seeds)
	}
	answered, byFamily := 1, map[int]int{member.IPFamily(c.cfg.Self.Address): 1}
	for _, s := range c.seeds {
		byFamily[member.IPFamily(s.Address)]++
		if !s.nackedAt.IsZero() {
			answered++
		}
	}
	return max(answered, byFamily[0]+max(byFamily[4], byFamily[6]))
}

// startInviting makes invitations due, unless they are being repeated already.
func (c *contacts) startInviting(now time.Time) {
	if c.inviteAt.IsZero() {
		c.inviteAt = now
	}
}

// linkBroke records that a configured seed may have crashed.
func (c *contacts) linkBroke(now time.Time, peer member.ID) {
	if s := findSeed(c.seeds, peer.Address); s != nil && c.hasConfiguredSeeds() {
		s.broken = peer
		c.startInviting(now)
	}
}

// heard records that a member has answered.
func (c *contacts) heard(from member.ID) {
	if !c.hasConfiguredSeeds() {
		return
	}
	if s := findSeed(c.seeds, from.Address); s != nil && s.broken == from {
		s.broken = member.ID{}
	}
}

// invite returns the invitations to seeds that may have restarted. Such a seed asks only the other
// seeds, and would bootstrap a second cluster if none of them is a member. Invitations are repeated
// twice as often as it asks.
//
// The leader invites the seeds that are not members. Every member invites a seed whose link broke,
// because a crashed seed is a member for many seconds more, and may have been the leader. The same
// holds for a seed whose alias leads to a new address.
func (c *contacts) invite(now time.Time, s Summary) (invitations []Packet) {
	c.inviteAt = time.Time{}
	if going(s.selfMember().Status) {
		return nil
	}
	for i, seed := range c.seeds {
		occupant, occupied := s.at(seed.Address)
		c.seeds[i].moved = seed.moved && !occupied
		isMissing := !occupied || c.hasConfiguredSeeds() && ids(s.unreachable).has(occupant.ID)
		mayHaveCrashed := occupied && occupant.ID == seed.broken
		if isMissing && s.leader == s.Self || mayHaveCrashed || c.seeds[i].moved {
			invitation := offer(c.cfg, s.State, c.cfg.Agree)
			invitation.Invitation = true
			invitations = append(invitations, Packet{member.ID{Address: seed.Address}, invitation})
			c.inviteAt = now.Add(c.cfg.Times.JoinRetry / 2)
		}
	}
	return invitations
}
