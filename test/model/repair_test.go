package model

// repairSteps are the steps by which members notice and repair lost slots.
func (x *explorer) repairSteps(i int) {
	x.closeSlot(i)
	x.rewind(i)
	for j := range x.size() {
		x.reportPosition(i, j)
	}
}

// reportPosition delivers a heartbeat, which carries the highest position that its sender knows.
func (x *explorer) reportPosition(i, j int) {
	highest := x.current.nodes[i].highest
	if highest <= x.current.nodes[j].highest || !x.current.accepts(j, i) {
		return
	}
	x.begin().nodes[j].highest = highest
	x.commit(i, "reports its position to", only(j))
}

// mustClose reports whether node i knows that its next slot was written, but finds it free.
func (c *scenario) mustClose(s *state, i int) bool {
	n := &s.nodes[i]
	return c.has(closeLostSlots) && n.read < n.highest && s.log[n.read].free()
}

func (x *explorer) closeSlot(i int) {
	if x.mustClose(&x.current, i) {
		x.send(i, "closes a lost slot", x.writeOf(i, 0), 0)
	}
}

// mustRewind reports whether node i would find that the last slot that it has read has changed.
func (c *scenario) mustRewind(s *state, i int) bool {
	n := &s.nodes[i]
	if n.read == 0 || !c.has(rereadLastSlot) {
		return false
	}
	remembered := n.memory[n.read-1]
	return !remembered.free() && remembered != s.log[n.read-1]
}

// rewind returns to the first slot that node i remembers. The node keeps the names that it has read.
func (x *explorer) rewind(i int) {
	if !x.mustRewind(&x.current, i) {
		return
	}
	n := &x.begin().nodes[i]
	for n.read > 0 && !n.memory[n.read-1].free() {
		n.read--
		n.memory[n.read] = entry{}
	}
	n.logged = 0
	x.commit(i, "finds its last slot changed, and rewinds", 0)
}
