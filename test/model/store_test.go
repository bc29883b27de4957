package model

// firstDelayedStamp is above the stamps of all requests that are executed at once.
const firstDelayedStamp = 100

// newEntry returns an entry that differs from those that its slot has held before a loss.
func (x *explorer) newEntry(names set) entry {
	e := entry{names: names, stamp: 1}
	if x.has(uniqueEntries) {
		e.stamp += x.current.used.losses
	}
	return e
}

// writeOf returns a request to write an entry to the next slot of node i.
func (x *explorer) writeOf(i int, names set) request {
	return request{kind: writeRequest, slot: x.current.nodes[i].read, entry: x.newEntry(names)}
}

// send makes a request, which uses up some of the allowed verdicts. The store executes it at once,
// or else it stays in flight.
func (x *explorer) send(i int, action string, r request, verdicts uint8) {
	s := x.begin()
	s.used.verdicts += verdicts
	x.execute(s, r)
	x.commit(i, action, r.entry.names)

	inFlight := x.current.nodes[i].delayed.kind != noRequest
	if inFlight || x.current.used.delays == x.allowed.delays {
		return
	}
	s = x.begin()
	s.used.verdicts += verdicts
	s.used.delays++
	if x.losesSlots() && x.has(uniqueEntries) {
		r.entry.stamp = firstDelayedStamp + x.current.used.delays
	}
	s.nodes[i].delayed = r
	x.commit(i, "(with a delay) "+action, r.entry.names)
}

func (x *explorer) deliverDelayed(i int) {
	r := x.current.nodes[i].delayed
	if r.kind == noRequest {
		return
	}
	s := x.begin()
	s.nodes[i].delayed = request{}
	x.execute(s, r)
	x.commit(store, "executes the delayed request of", only(i))
}

func (x *explorer) execute(s *state, r request) {
	switch {
	case r.kind == fenceRequest:
		x.executeFence(s, r.entry.names)
	case s.log[r.slot].free():
		s.log[r.slot] = r.entry
	}
}

// dropFailedWrite forgets a delayed write that can no longer succeed, which merges equal states.
func (x *explorer) dropFailedWrite(s *state, i int) {
	r := &s.nodes[i].delayed
	if r.kind != writeRequest {
		return
	}
	writtenForGood := !s.log[r.slot].free() && s.used.losses == x.allowed.losses
	if writtenForGood {
		*r = request{}
	}
}

// loseSlots drops a suffix of the log, as a restore or an asynchronous failover does.
func (x *explorer) loseSlots() {
	if x.current.used.losses == x.allowed.losses || !x.timeForLoss() {
		return
	}
	for kept := range x.current.logLength() {
		s := x.begin()
		clear(s.log[kept:])
		s.used.losses++
		x.commit(store, lossActions[kept], 0)
	}
}

var lossActions = [maxSlots]string{
	"loses all slots",
	"loses the slots after the first",
	"loses the slots after the second",
	"loses the slots after the third",
	"loses the slots after the fourth",
}

func (x *explorer) timeForLoss() bool {
	if x.lossTime == anyTime {
		return true
	}
	for i := range x.size() {
		n := &x.current.nodes[i]
		position := n.highest
		if x.lossTime == afterAllRead {
			position = n.read
		}
		if n.phase == running && position < x.current.logLength() {
			return false
		}
	}
	return true
}
