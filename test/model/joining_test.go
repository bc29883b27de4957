package model

func (x *explorer) isSuccessor(k int) bool { return x.successor && k == x.size()-1 }

// asks reports whether node k may ask node i for admission.
func (x *explorer) asks(k, i int) bool {
	s := &x.current
	switch {
	case s.nodes[k].phase != outside:
		return false
	case x.eager && !s.admitted.has(k) && i != k-x.members:
		return false
	case x.isSuccessor(k):
		// With the log, the address may even move while the predecessor still runs.
		addressFree := !x.noLog || s.nodes[predecessor].phase == stopped
		return i != predecessor && addressFree
	default:
		// The joiners of one data center are interchangeable, so they start in order.
		earlier := firstNodes(k) &^ firstNodes(x.members) & x.center(k)
		return earlier.within(s.admitted)
	}
}

// mayReplace reports whether node i may admit the successor in place of its predecessor.
func (x *explorer) mayReplace(i int) bool {
	n := &x.current.nodes[i]
	if !n.living().has(predecessor) {
		return true
	}
	established := n.established || !x.has(establishedReplaces)
	local := x.center(i).has(predecessor) || !x.has(replaceInOwnCenter)
	decided := n.named.has(predecessor) || x.noLog || !x.has(replaceAfterVerdict)
	return established && local && decided
}

// admit lets node k join through node i, which may still list it from an earlier attempt.
func (x *explorer) admit(i, k int) {
	if !x.asks(k, i) || x.current.nodes[i].view[k] >= down {
		return
	}
	if x.isSuccessor(k) && !x.mayReplace(i) {
		return
	}
	s := x.begin()
	if x.isSuccessor(k) {
		s.mark(i, only(predecessor), removed)
	}
	admitter := &s.nodes[i]
	if admitter.view[k] == unknown {
		admitter.view[k], admitter.seen = joining, only(i)
	}
	s.nodes[k] = x.keepingWitnesses(x.welcome(admitter), s.nodes[k])
	s.nodes[k].seen = only(i) | only(k)
	s.admitted |= only(k)
	x.stopIfNamed(s, k)
	x.commit(i, "admits", only(k))
}

// welcome returns the state of a joiner. It starts to read after the admitter's position.
func (x *explorer) welcome(admitter *node) node {
	n := node{phase: running, view: admitter.view, read: admitter.read, highest: admitter.highest}
	if x.has(welcomeCarriesNames) {
		n.named = admitter.named & admitter.between(joining, down)
		n.logged = n.named
	}
	if x.losesSlots() {
		n.named, n.logged = admitter.named, admitter.logged
	}
	if x.has(welcomeCarriesEntries) {
		n.memory = admitter.memory
	}
	return n
}

// giveUpJoining lets a node that has never been Up conclude, rightly or not, that it has lost all
// Up members.
func (x *explorer) giveUpJoining(i int) {
	if !x.rejoins || x.current.nodes[i].view[i] != joining {
		return
	}
	x.discardState(x.begin(), i)
	x.commit(i, "discards its state", 0)
}

// discardState lets a joiner start over with the same ID, if the scenario includes that.
func (x *explorer) discardState(s *state, i int) {
	if x.rejoins {
		s.nodes[i] = x.keepingWitnesses(node{phase: outside}, s.nodes[i])
	} else {
		s.stop(i)
	}
}

// keepingWitnesses returns the next state of a joiner that starts over, or that is admitted again.
func (x *explorer) keepingWitnesses(next, before node) node {
	if x.has(joinerKeepsWitnesses) {
		next.witnesses, next.acks, next.lease = before.witnesses, before.acks, before.lease
	}
	return next
}
