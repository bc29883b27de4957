package model

func (x *explorer) logSteps(i int) {
	x.read(i)
	x.skip(i)
	x.apply(i)
	x.propose(i)
	x.catchUp(i)
	x.withdraw(i)
}

func (x *explorer) read(i int) {
	slot := x.current.nodes[i].read
	e := x.current.log[slot]
	// Without losses, a member that stops can do nothing that one that never reads cannot.
	redundant := x.eager && e.names.has(i) && !x.losesSlots()
	if e.free() || redundant {
		return
	}
	if x.has(rereadBeforeAdvancing) && x.mustRewind(&x.current, i) {
		return
	}
	s := x.begin()
	n := &s.nodes[i]
	n.read++
	n.named |= e.names
	n.logged |= e.names
	n.forget(e.names)
	if x.losesSlots() {
		n.memory[slot] = e
		n.highest = max(n.highest, n.read)
	}
	x.stopIfNamed(s, i)
	if e.names == 0 {
		x.commit(i, "reads an empty entry", 0)
	} else {
		x.commit(i, "reads the verdict on", e.names)
	}
}

func (x *explorer) stopIfNamed(s *state, i int) {
	if s.nodes[i].named.has(i) && x.has(stopWhenNamed) {
		s.stop(i)
	}
}

// skip passes over a slot, which only a member that need not read in order can do.
func (x *explorer) skip(i int) {
	e := x.current.log[x.current.nodes[i].read]
	if x.has(readInOrder) || e.free() {
		return
	}
	x.begin().nodes[i].read++
	x.commit(i, "skips the verdict on", e.names)
}

// applicable returns the living members that node i may mark as Down.
func (x *explorer) applicable(s *state, i int) set {
	n := &s.nodes[i]
	if !n.established && x.has(establishedMarksDown) {
		return 0
	}
	members := n.living() &^ only(i)
	if x.has(downAfterVerdict) {
		members &= n.named
	}
	if x.has(downInOwnCenter) {
		members &= x.center(i)
	}
	return members
}

func (x *explorer) apply(i int) {
	members := x.applicable(&x.current, i)
	if members == 0 {
		return
	}
	x.begin().mark(i, members, down)
	x.commit(i, "marks as Down", members)
}

// mayWrite reports whether node i may write a verdict to its next slot. It need not be established.
func (x *explorer) mayWrite(i int) bool {
	s := &x.current
	n := &s.nodes[i]
	slotFree := n.read < maxSlots && s.log[n.read].free()
	return n.view[i] == up && slotFree && !x.mustClose(s, i)
}

// propose writes a verdict on any members at any time, which covers every kind of evidence.
func (x *explorer) propose(i int) {
	if !x.mayWrite(i) || x.current.used.verdicts == x.allowed.verdicts {
		return
	}
	n := &x.current.nodes[i]
	candidates := n.living() &^ n.named &^ only(i)
	for names := candidates; names != 0; names = (names - 1) & candidates {
		if x.script == nil || names == x.script[x.current.used.verdicts] {
			x.send(i, "writes a verdict on", x.writeOf(i, names), 1)
		}
	}
}

// unlogged returns the members that node i must add to the log: those that are Down without a
// verdict, and those whose verdict the store has lost.
func (c *scenario) unlogged(s *state, i int) set {
	n := &s.nodes[i]
	if n.view[i] != up {
		return 0
	}
	members := n.with(down) | n.named
	if c.losesSlots() && c.has(restoreRemovals) {
		members |= n.with(removed)
	}
	return members &^ n.logged
}

func (x *explorer) catchUp(i int) {
	names := x.unlogged(&x.current, i)
	if names != 0 && x.mayWrite(i) {
		x.send(i, "writes the missing verdict on", x.writeOf(i, names), 0)
	}
}

// withdraw gives up a verdict whose write has not been answered.
func (x *explorer) withdraw(i int) {
	r := x.current.nodes[i].delayed
	if r.kind != writeRequest || r.entry.names == 0 {
		return
	}
	s := x.begin()
	s.nodes[i].delayed.withdrawn = true
	if x.has(closeUnansweredWrite) {
		x.execute(s, request{kind: writeRequest, slot: r.slot, entry: x.newEntry(0)})
	}
	x.commit(i, "withdraws its verdict on", r.entry.names)
}
