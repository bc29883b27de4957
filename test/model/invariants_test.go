package model

// An invariant is named after the fault that it excludes.
type invariant string

const (
	// Two members of one data center serve, and belong to stable clusters with no common member.
	twoClusters invariant = "two clusters"
	// There are two clusters although no running member has anything left to read or write.
	lastingSplit invariant = "lasting split"
	// A member serves although its work has started elsewhere.
	twoOwners invariant = "two owners"
	// A member's liveness lease is taken although the log does not name it.
	hiddenEviction invariant = "hidden eviction"
	// A verdict can still land although its writer has withdrawn it.
	staleVerdict invariant = "stale verdict"
)

// promises returns the invariants that must hold in the scenario. If a verdict is lost before all
// have read it, two sides can both win until they read the log again.
func (c *scenario) promises() []invariant {
	switch {
	case !c.losesSlots():
		return []invariant{twoClusters, twoOwners, hiddenEviction, staleVerdict}
	case c.lossTime == afterAllRead:
		return []invariant{twoClusters}
	default:
		return []invariant{lastingSplit}
	}
}

func (c *scenario) firstBroken(s *state, invariants []invariant) invariant {
	for _, inv := range invariants {
		if c.breaks(s, inv) {
			return inv
		}
	}
	return ""
}

func (c *scenario) breaks(s *state, inv invariant) bool {
	switch inv {
	case twoClusters:
		return c.hasTwoClusters(s)
	case lastingSplit:
		return c.hasTwoClusters(s) && c.allIdle(s)
	case twoOwners:
		return s.hasTwoOwners()
	case hiddenEviction:
		return s.hasHiddenEviction()
	case staleVerdict:
		return s.hasStaleVerdict()
	}
	panic("unknown invariant " + inv)
}

func (c *scenario) hasTwoClusters(s *state) bool {
	for i := range c.size() {
		for j := range i {
			rivals := c.center(i).has(j) && s.serves(i) && s.serves(j)
			if !rivals {
				continue
			}
			disjoint := c.peers(s, i)&c.peers(s, j) == 0
			if disjoint && c.stable(s, i) && c.stable(s, j) {
				return true
			}
		}
	}
	return false
}

// peers returns the living members of node i's data center in its view, including itself.
func (c *scenario) peers(s *state, i int) set { return s.nodes[i].living() & c.center(i) }

// stable reports whether all peers of node i run and have the same peers. Such a cluster has no
// reason to decide anything, unlike a removed member that still waits for the others.
func (c *scenario) stable(s *state, i int) bool {
	peers := c.peers(s, i)
	for j := range c.size() {
		if peers.has(j) && c.peers(s, j) != peers {
			return false
		}
	}
	return true
}

// allIdle reports whether no running member has anything left to read, reread or write.
func (c *scenario) allIdle(s *state) bool {
	for i := range c.size() {
		n := &s.nodes[i]
		reads := !s.log[n.read].free() || c.mustRewind(s, i)
		writes := c.mustClose(s, i) || c.unlogged(s, i) != 0 || n.delayed.kind != noRequest
		if n.phase == running && (reads || writes) {
			return false
		}
	}
	return true
}

func (s *state) hasTwoOwners() bool {
	for i := range s.nodes {
		if s.moved.has(i) && s.serves(i) {
			return true
		}
	}
	return false
}

func (s *state) hasHiddenEviction() bool {
	var named set
	for _, e := range s.log {
		named |= e.names
	}
	for i := range s.nodes {
		if s.nodes[i].lease == leaseTaken && !named.has(i) {
			return true
		}
	}
	return false
}

func (s *state) hasStaleVerdict() bool {
	for i := range s.nodes {
		r := s.nodes[i].delayed
		if r.withdrawn && s.log[r.slot].free() {
			return true
		}
	}
	return false
}
