package model

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// maxStates ends a search that would exhaust the memory.
const maxStates = 5_000_000

// store stands for the store as the actor of a step.
const store = -1

// A step describes a transition in a trace.
type step struct {
	actor  int
	action string
	object set
}

func (s step) String() string {
	actor := "The store"
	if s.actor != store {
		actor = only(s.actor).String()
	}
	return strings.TrimSpace(fmt.Sprint(actor, " ", s.action, " ", s.object))
}

// An explorer generates the successors of a state. Each kind of step is a method, which checks its
// conditions in the current state, changes the copy that begin returns, and calls commit.
type explorer struct {
	scenario
	current state
	next    state
	visit   func(step, *state)
}

func (x *explorer) begin() *state {
	x.next = x.current
	return &x.next
}

func (x *explorer) commit(actor int, action string, object set) {
	if x.next == x.current {
		return
	}
	x.settle(&x.next)
	x.visit(step{actor, action, object}, &x.next)
}

// settle applies the rules that take no time.
func (x *explorer) settle(s *state) {
	for i := range x.size() {
		x.dropFailedWrite(s, i)
		if s.nodes[i].phase == running {
			x.settleMember(s, i)
		}
	}
	if x.margin {
		x.beginMargins(s)
	}
}

// expand visits every successor of a state, always in the same order.
func (x *explorer) expand(s *state) {
	x.current = *s
	x.loseSlots()
	for i := range x.size() {
		x.deliverDelayed(i)
		if s.nodes[i].phase != running {
			continue
		}
		x.membershipSteps(i)
		if x.noLog {
			x.resolve(i)
		} else {
			x.logSteps(i)
		}
		if x.losesSlots() {
			x.repairSteps(i)
		}
		if x.fencing {
			x.fencingSteps(i)
		}
		if x.margin {
			x.marginSteps(i)
		}
	}
}

// A result is the outcome of a search.
type result struct {
	states int
	broken invariant // empty if all invariants hold
	trace  []step    // a shortest way to the state that breaks it
}

func (r result) String() string {
	if r.broken == "" {
		return fmt.Sprintf("no violation in %d states", r.states)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%q after %d states:", r.broken, r.states)
	for i, s := range r.trace {
		fmt.Fprintf(&text, "\n%2d. %v", i+1, s)
	}
	return text.String()
}

// A search remembers each state by its hash, and keeps whole states only until they are expanded.
type search struct {
	explorer
	seed    maphash.Seed
	parents map[uint64]uint64 // from the hash of a state to that of its predecessor
}

func (s *search) hash(of *state) uint64 { return maphash.Comparable(s.seed, *of) }

// explore visits the states of a scenario breadth first, until one breaks one of the invariants.
func explore(c scenario, invariants ...invariant) (result, error) {
	s := search{explorer: explorer{scenario: c}, seed: maphash.MakeSeed()}
	initial := c.initialState()
	s.parents = map[uint64]uint64{s.hash(&initial): 0}

	var (
		broken       invariant
		parent, last uint64
		level        []state
		nextLevel    = []state{initial}
	)
	s.visit = func(_ step, next *state) {
		hash := s.hash(next)
		_, visited := s.parents[hash]
		if visited || broken != "" {
			return
		}
		s.parents[hash] = parent
		nextLevel = append(nextLevel, *next)
		broken, last = s.firstBroken(next, invariants), hash
	}
	for len(nextLevel) > 0 {
		level, nextLevel = nextLevel, level[:0]
		for i := range level {
			parent = s.hash(&level[i])
			s.expand(&level[i])
			if broken != "" {
				return result{len(s.parents), broken, s.traceTo(last)}, nil
			}
			if len(s.parents) > maxStates {
				return result{}, fmt.Errorf("the scenario has more than %d states", maxStates)
			}
		}
	}
	return result{states: len(s.parents)}, nil
}

// traceTo replays the steps from the initial state to the state with a given hash.
func (s *search) traceTo(last uint64) []step {
	var path []uint64
	for hash := last; s.parents[hash] != 0; hash = s.parents[hash] {
		path = append(path, hash)
	}
	slices.Reverse(path)

	trace := make([]step, len(path))
	at := s.initialState()
	for i, hash := range path {
		s.visit = func(by step, next *state) {
			if s.hash(next) == hash {
				trace[i], at = by, *next
			}
		}
		from := at
		s.expand(&from)
	}
	return trace
}
