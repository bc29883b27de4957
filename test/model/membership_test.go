package model

// predecessor is the node whose address the successor has.
const predecessor = 0

func (x *explorer) membershipSteps(i int) {
	x.crash(i)
	x.promote(i)
	x.remove(i)
	x.giveUpJoining(i)
	for j := range x.size() {
		x.gossip(i, j)
		x.downSelf(i, j)
		x.admit(i, j)
	}
}

// settleMember applies the rules that a running node follows as soon as its view changes.
func (x *explorer) settleMember(s *state, i int) {
	n := &s.nodes[i]
	// A replaced member does not count as lost, because its successor stands in for it.
	orphaned := n.with(up) == 0 && n.with(down) != 0
	switch {
	case n.view[i] >= down:
		s.stop(i)
	case orphaned:
		x.discardState(s, i)
	default:
		x.establish(s, i)
		if x.eager {
			s.mark(i, x.applicable(s, i), down)
		}
		x.trimSeen(n)
	}
}

// trimSeen forgets who has seen a view where no step depends on that, which merges equal states.
func (x *explorer) trimSeen(n *node) {
	n.seen &= n.living()
	if x.joiners == 0 && !x.margin {
		n.seen = 0
	}
}

// establish notes who has seen node i Up. Once the older Up members of its data center have, nobody can
// become Up there without its knowledge.
func (x *explorer) establish(s *state, i int) {
	n := &s.nodes[i]
	if n.established || n.view[i] != up {
		return
	}
	n.sawUp |= n.seen
	seenByAll := (n.with(up) & x.center(i) &^ s.younger(i)).within(n.sawUp)
	if seenByAll || !x.has(establishAfterSeen) {
		n.established, n.sawUp = true, 0
	}
}

func (x *explorer) mayCrash(i int) bool {
	return i < x.members && x.current.used.crashes < x.allowed.crashes
}

func (x *explorer) crash(i int) {
	if !x.mayCrash(i) {
		return
	}
	s := x.begin()
	s.stop(i)
	s.used.crashes++
	x.commit(i, "crashes", 0)
}

// downSelf lets node i give up. Only node j receives its last gossip.
func (x *explorer) downSelf(i, j int) {
	if !x.mayCrash(i) || !x.current.accepts(j, i) {
		return
	}
	s := x.begin()
	s.mark(i, only(i), down)
	s.merge(i, j)
	s.stop(i)
	s.used.crashes++
	x.commit(i, "downs itself, and tells", only(j))
}

func (x *explorer) gossip(i, j int) {
	if !x.current.accepts(j, i) {
		return
	}
	x.begin().merge(i, j)
	x.commit(i, "gossips to", only(j))
}

// merge merges the view of node i into that of node j.
func (s *state) merge(i, j int) {
	from, to := &s.nodes[i], &s.nodes[j]
	merged, seen := to.view, only(j)
	for k := range merged {
		merged[k] = max(merged[k], from.view[k])
	}
	if merged == from.view {
		seen |= from.seen
	}
	if merged == to.view {
		seen |= to.seen
	}
	to.view, to.seen = merged, seen
}

// leads reports whether node i may act as the leader of its data center. Any Up member may, once
// the others have seen its view. A joiner may only if the data center has no Up member.
func (x *explorer) leads(i int) bool {
	n := &x.current.nodes[i]
	mustSee := n.with(up) & x.center(i)
	if mustSee == 0 {
		mustSee = n.living()
	}
	if !x.has(firstSeenByAll) {
		mustSee &= x.center(i)
	}
	return mustSee.has(i) && mustSee.within(n.seen)
}

func (x *explorer) promote(i int) {
	joiners := x.current.nodes[i].with(joining) & x.center(i)
	if joiners == 0 || !x.leads(i) {
		return
	}
	s := x.begin()
	s.number(i, joiners)
	s.mark(i, joiners, up)
	x.commit(i, "promotes", joiners)
}

// number gives joiners the up-numbers that follow the highest in the view of node i. A node that two
// leaders promote keeps the lower one.
func (s *state) number(i int, joiners set) {
	var next uint8
	for j, n := range s.upNumbers {
		if s.nodes[i].with(up).has(j) {
			next = max(next, n)
		}
	}
	for j, old := range s.upNumbers {
		if !joiners.has(j) {
			continue
		}
		next++
		if old == 0 || next < old {
			s.upNumbers[j] = next
		}
	}
}

// younger returns the nodes with a higher up-number than node i.
func (s *state) younger(i int) (nodes set) {
	for j, n := range s.upNumbers {
		if n > s.upNumbers[i] {
			nodes |= only(j)
		}
	}
	return nodes
}

// remove drops the Down members from the view. That matters only for the margin, and for what a joiner
// knows about lost slots.
func (x *explorer) remove(i int) {
	matters := x.margin || x.losesSlots() && x.joiners > 0
	members := x.current.nodes[i].with(down) & x.center(i)
	if !matters || members == 0 || !x.leads(i) {
		return
	}
	x.begin().mark(i, members, removed)
	x.commit(i, "removes", members)
}

// resolve stands for the resolver of a cluster without the log. It may give up on any joiner, but is
// never wrong about an Up member.
func (x *explorer) resolve(i int) {
	n := &x.current.nodes[i]
	if n.view[i] != up {
		return
	}
	for j := range x.size() {
		if x.current.nodes[j].phase == stopped || n.view[j] == joining {
			x.begin().mark(i, only(j), down)
			x.commit(i, "resolves the loss of", only(j))
		}
	}
}
