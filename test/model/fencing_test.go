package model

func (x *explorer) fencingSteps(i int) {
	x.requestLease(i)
	x.expireLease(i)
	x.resign(i)
	for j := range x.size() {
		x.acknowledge(i, j)
		x.expireAcknowledgement(i, j)
		x.forgetWitness(i, j)
		x.fence(i, j)
	}
}

// requestLease lets a member that lacks an acknowledgement fall back on its liveness lease.
func (x *explorer) requestLease(i int) {
	n := &x.current.nodes[i]
	if n.witnesses.within(n.acks) {
		return
	}
	s := x.begin()
	if n.lease == leaseTaken {
		s.stop(i)
	} else {
		s.nodes[i].lease = leaseHeld
	}
	x.commit(i, "requests its lease", 0)
}

func (x *explorer) expireLease(i int) {
	if x.current.nodes[i].lease != leaseHeld {
		return
	}
	x.begin().nodes[i].lease = leaseFree
	x.commit(i, "lets its lease expire", 0)
}

// acknowledge lets witness w answer a ping of member j. The first answer makes it a witness of j.
// A joining member pings too. The library chooses no joiner as a witness, but safety does not depend on that.
func (x *explorer) acknowledge(w, j int) {
	witness, member := &x.current.nodes[w], &x.current.nodes[j]
	candidate := member.living().has(w) && !member.named.has(w)
	pings := w != j && member.living().has(j) && (member.witnesses.has(w) || candidate)
	refuses := witness.knowsRemoval(j) && x.has(stopAcknowledging)
	if !pings || refuses || witness.resigned.has(j) {
		return
	}
	s := x.begin()
	s.nodes[w].watched |= only(j)
	s.nodes[j].witnesses |= only(w)
	s.nodes[j].acks |= only(w)
	x.commit(w, "acknowledges", only(j))
}

func (x *explorer) expireAcknowledgement(i, w int) {
	if !x.current.nodes[i].acks.has(w) {
		return
	}
	x.begin().nodes[i].acks &^= only(w)
	x.commit(i, "loses the acknowledgement of", only(w))
}

// resign ends the duties of the first member as a witness, as its graceful exit does.
func (x *explorer) resign(w int) {
	if !x.resigning || w != 0 {
		return
	}
	witness := &x.begin().nodes[w]
	members := witness.watched
	if x.has(resignOnlyBeforeVerdict) {
		members &^= witness.named
	}
	witness.resigned |= members
	if x.has(resignForGood) {
		witness.watched &^= members
	}
	x.commit(w, "resigns as a witness of", members)
}

// forgetWitness drops a witness that the log has not named. Reading a verdict drops the others.
func (x *explorer) forgetWitness(i, w int) {
	n := &x.current.nodes[i]
	merelyDown := n.view[w] >= down && !x.has(keepWitness)
	dispensable := x.current.nodes[w].resigned.has(i) || merelyDown
	if !n.witnesses.has(w) || !dispensable {
		return
	}
	x.begin().nodes[i].forget(only(w))
	x.commit(i, "forgets its witness", only(w))
}

func (n *node) forget(witnesses set) {
	n.witnesses &^= witnesses
	n.acks &^= witnesses
}

// fence lets witness w request the liveness lease of member j. It need not be established.
func (x *explorer) fence(w, j int) {
	s := &x.current
	if !s.nodes[w].watched.has(j) || s.moved.has(j) {
		return
	}
	decided := s.nodes[w].named.has(j) || !x.has(fenceAfterVerdict)
	expired := !s.nodes[j].acks.has(w) || !x.has(awaitAcknowledgement)
	if decided && expired {
		x.send(w, "fences", request{kind: fenceRequest, entry: entry{names: only(j)}}, 0)
	}
}

// executeFence takes the liveness leases that are not held, and moves the work of their members.
func (x *explorer) executeFence(s *state, members set) {
	if !x.has(takeLease) {
		s.moved |= members
		return
	}
	for j := range x.size() {
		n := &s.nodes[j]
		if !members.has(j) || n.lease == leaseHeld {
			continue
		}
		if n.phase == running {
			n.lease = leaseTaken
		}
		s.moved |= only(j)
	}
}
