package live

import "slices"

// A step is one run of the admission function or of the presence function.
type step struct {
	admission bool
	subjects  []handle // the connection to admit, or those that the list gains
	version   uint64   // of the table; 0 if the list leaves out a connection
}

// A search finds the connections for which the presence function fails. After a failure the next list gains only half
// as many. One that fails alone is a suspect, and is refused if it fails again straight after a success without it.
type search struct {
	limit    int      // of the connections that a list gains; 0 for all
	suspects []handle // in the order of their next attempts
	failing  bool     // the last run has failed
	occupied bool     // the last list that succeeded was not empty
}

// next returns what the entity must do, or nil. Returning connections come first, so that the list does not lack them.
// Outside a batch a new one comes last, so that the admission function sees the effects of the current list.
func (t *table) next() *step {
	first, found := t.waiting.first()
	t.arrivals = found
	precedesList := found && (first.stage == returning || t.batching)
	switch {
	case t.changed() && !precedesList:
		return t.nextList()
	case found:
		return &step{admission: true, subjects: []handle{first.handle}}
	}
	return nil
}

func (t *table) nextList() *step {
	waiting, search := t.matching(at(unlisted)), &t.search
	search.suspects = slices.DeleteFunc(search.suspects, func(h handle) bool {
		c, _ := h.connection()
		return c.Stage != unlisted
	})
	s := &step{subjects: without(waiting, search.suspects)}
	needsSuccess := search.failing && t.mayOmitSuspects()
	if len(s.subjects) == 0 && len(search.suspects) > 0 && !needsSuccess {
		s.subjects = []handle{search.suspects[0]}
	}
	if search.limit > 0 {
		s.subjects = s.subjects[:min(len(s.subjects), search.limit)]
	}
	if len(s.subjects) == len(waiting) {
		s.version = t.version
	}
	return s
}

// mayOmitSuspects is false if that would give an empty list although nobody has left. An application may act on one.
func (t *table) mayOmitSuspects() bool { return t.search.occupied || t.has(at(listed)) }

func without(all, omitted []handle) []handle {
	omit := make(map[handle]bool, len(omitted))
	for _, h := range omitted {
		omit[h] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(h handle) bool { return omit[h] })
}

// arguments returns the connections that a step's function gets, oldest first.
func (t *table) arguments(s *step) []handle {
	if s.admission {
		return s.subjects
	}
	return without(t.matching(isPresent), without(t.matching(at(unlisted)), s.subjects))
}

// apply records that a step's function has succeeded. Later methods may run before its commit.
func (t *table) apply(s *step) {
	if s.admission {
		s.subjects[0].advance(unlisted, arriving, returning)
		t.version++ // also if the connection has left, because the function may have given it a seat
	}
}

// commit records that a step is durable.
func (t *table) commit(s *step) {
	if s.admission {
		h := s.subjects[0]
		h.advance(unlisted, arriving, returning) // a deletion skips apply
		h.session.append(Message{Notice: admitOne, About: h.id})
		return
	}
	for _, h := range s.subjects {
		h.advance(listed, unlisted)
	}
	t.advanceListed()
	t.presented = max(t.presented, s.version)
	t.search = search{suspects: t.search.suspects, occupied: t.has(at(listed))}
}

// fail records that a step's function has failed. Without progress, the next step should wait.
func (t *table) fail(s *step, reason []byte) (progress bool) {
	if s.admission {
		t.close(s.subjects, refuseOne, reason)
		return true
	}
	search := &t.search
	// With admission, a lone suspect would keep out the others whose success could confirm its fault.
	confirmed := !search.failing || t.admits && !t.mayOmitSuspects()
	search.failing = true
	if len(s.subjects) != 1 {
		search.limit = len(s.subjects) / 2
		return search.limit > 0
	}
	h := s.subjects[0]
	suspected := slices.Contains(search.suspects, h)
	if suspected && confirmed {
		t.close(s.subjects, refuseOne, reason)
		return true
	}
	search.suspects = append(without(search.suspects, s.subjects), h)
	return !suspected
}
