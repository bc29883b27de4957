package model

func (x *explorer) marginSteps(i int) {
	x.resume(i)
	for j := range x.size() {
		if x.earlyMargin {
			x.endEarlyMargin(i, j)
		} else {
			x.endMargin(i, j)
		}
	}
	if x.earlyMargin {
		x.outwait(i)
	}
}

// outwait lets any nodes be silent for member j for a whole margin, whether or not they have removed it.
// The timing assumption is that of endMargin.
func (x *explorer) outwait(j int) {
	for silent := set(1); silent <= firstNodes(x.size()); silent++ {
		if silent.has(j) || x.current.outwaited[j] != 0 {
			continue
		}
		s := x.begin()
		member := &s.nodes[j]
		member.paused = member.paused || silent&member.living() != 0
		s.outwaited[j] = silent
		x.commit(j, "gets no answer for a margin from", silent)
	}
}

// endEarlyMargin lets node i move the work of the removed member j, if each survivor reports that its last
// answer was a margin ago.
func (x *explorer) endEarlyMargin(i, j int) {
	s := &x.current
	survivors := s.nodes[i].living()
	allReport := survivors.within(s.outwaited[j])
	for k := range x.size() {
		allReport = allReport && (!survivors.has(k) || s.nodes[k].view[j] == removed)
	}
	areEnough := 2*survivors.size() >= x.members || !x.has(survivorsAreHalf)
	if s.moved.has(j) || !allReport || !areEnough {
		return
	}
	x.begin().moved |= only(j)
	x.commit(i, "moves the work of", only(j))
}

// answering returns the nodes that would answer a heartbeat of node i, including itself.
func (x *explorer) answering(s *state, i int) set {
	var nodes set
	for j := range x.size() {
		ignores := s.nodes[j].view[i] >= down && x.has(ignoreDown)
		if s.nodes[j].phase == running && !ignores {
			nodes |= only(j)
		}
	}
	return nodes
}

// beginMargins starts the margin of each member that some node has just removed. It notes the nodes
// that will never answer that member again. A partition could only add to those.
func (x *explorer) beginMargins(s *state) {
	var gone set
	for i := range x.size() {
		gone |= s.nodes[i].with(removed)
	}
	for j := range x.size() {
		begins := gone.has(j) && !s.inMargin.has(j)
		if begins && s.nodes[j].phase == running {
			s.nodes[j].silent = s.started() &^ x.answering(s, j)
		}
	}
	s.inMargin |= gone
}

func (s *state) started() set {
	var nodes set
	for i := range s.nodes {
		if s.nodes[i].phase != outside {
			nodes |= only(i)
		}
	}
	return nodes
}

// endMargin lets node i move the work of the removed member j. The timing assumption is that j has
// paused by then, if a living member of its view has been silent for the whole margin. A member that
// stops instead can do less than one that pauses.
func (x *explorer) endMargin(i, j int) {
	if x.current.nodes[i].view[j] != removed || x.current.moved.has(j) {
		return
	}
	s := x.begin()
	member := &s.nodes[j]
	lostContact := member.silent&member.living() != 0
	member.paused = lostContact && x.has(awaitMargin)
	s.moved |= only(j)
	x.commit(i, "moves the work of", only(j))
}

// confirming returns the members of node i's view that would confirm its membership.
func (x *explorer) confirming(i int) set {
	var members set
	for j := range x.size() {
		n := &x.current.nodes[j]
		withholds := n.knowsRemoval(i) && x.has(withholdConfirmation)
		if n.phase == running && !withholds {
			members |= only(j)
		}
	}
	return members & x.current.nodes[i].living()
}

func (x *explorer) resume(i int) {
	n := &x.current.nodes[i]
	if !n.paused {
		return
	}
	unaware := x.suspensions && !x.has(askAfterWaking)
	inContact := unaware || n.living().within(x.answering(&x.current, i))
	if !inContact && x.has(resumeInContact) {
		return
	}
	confirmers := x.confirming(i)
	majority := 2*confirmers.size() > n.living().size()
	if !majority && x.has(resumeWithMajority) {
		return
	}
	s := x.begin()
	s.nodes[i].paused = false
	if x.has(confirmationIsAnswer) {
		s.outwaited[i] &^= confirmers
	}
	x.commit(i, "resumes, confirmed by", confirmers)
}
