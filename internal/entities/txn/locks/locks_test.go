package locks

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// A simulated transaction calls some entities in a fixed order.
type simulated struct {
	name       string
	calls      []Key
	plan       Plan
	todo       []Key
	waiting    bool // for the first of todo
	executions int
}

func (s *simulated) restart(t *Table) {
	s.release(t)
	s.todo, s.waiting = append(s.plan.Begin(), s.calls...), false
	s.executions++
}

func (s *simulated) release(t *Table) {
	for _, k := range s.plan.Held() {
		t.Release(k, s.name)
	}
}

// step reports false if the transaction has to wait.
func (s *simulated) step(t *Table, alwaysWait bool) bool {
	k := s.todo[0]
	if s.waiting {
		granted := t.Grant(k)
		if holder, _ := t.State(k); holder != s.name {
			return granted != ""
		}
	} else if request, inOrder := s.plan.Take(k); request {
		s.waiting = true
		if t.Request(k, Request{Execution: s.name, InOrder: inOrder || alwaysWait}) != Queued {
			s.restart(t)
		}
		return true
	}
	s.todo, s.waiting = s.todo[1:], false
	return true
}

// simulate runs transactions in a random order of steps, without any timeout.
func simulate(seed uint64, alwaysWait bool) error {
	random := rand.New(rand.NewPCG(seed, 0))
	anyKey := func() Key { return Key{fmt.Sprint(random.IntN(2)), fmt.Sprint(random.IntN(3))} }
	var table Table
	var open []*simulated
	for i := range 8 {
		s := &simulated{name: fmt.Sprint(i), plan: NewPlan(anyKey())}
		for range 1 + random.IntN(5) {
			s.calls = append(s.calls, anyKey())
		}
		s.restart(&table)
		open = append(open, s)
	}
	for len(open) > 0 {
		random.Shuffle(len(open), func(i, j int) { open[i], open[j] = open[j], open[i] })
		at := slices.IndexFunc(open, func(s *simulated) bool { return s.step(&table, alwaysWait) })
		if at < 0 {
			return fmt.Errorf("%d transactions wait for each other", len(open))
		}
		s := open[at]
		if s.executions > s.plan.Known() {
			return fmt.Errorf("%d executions for %d entities", s.executions, s.plan.Known())
		}
		if len(s.todo) > 0 {
			continue
		}
		for _, k := range s.calls {
			if holder, _ := table.State(k); holder != s.name {
				return fmt.Errorf("%s commits while %q has %v", s.name, holder, k)
			}
		}
		s.release(&table)
		open = slices.Delete(open, at, at+1)
	}
	if len(table.queues) > 0 {
		return fmt.Errorf("%d queues are left", len(table.queues))
	}
	return nil
}

func TestSimulatedTransactionsAllCommit(t *testing.T) {
	deadlocks := 0
	for seed := range uint64(2000) {
		if err := simulate(seed, false); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if simulate(seed, true) != nil {
			deadlocks++
		}
	}
	if deadlocks == 0 {
		t.Error("the simulation finds no deadlock when every request waits")
	}
}

func TestABlockedEntityKeepsOnlyPatientRequests(t *testing.T) {
	var table Table
	var k Key
	table.Request(k, Request{"hasty", true, false})
	table.Request(k, Request{"patient", true, true})
	refused := table.Block(k)
	late := table.Request(k, Request{"late", true, false})
	table.Unblock(k)
	if first := table.Grant(k); !slices.Equal(refused, []string{"hasty"}) || late != Blocked || first != "patient" {
		t.Errorf("refused %v, answered %v, granted to %q", refused, late, first)
	}
	for i := range MaxWaiting + 1 {
		if answer := table.Request(k, Request{fmt.Sprint(i), true, false}); (answer == Full) != (i == MaxWaiting) {
			t.Fatalf("request %d: %v", i, answer)
		}
	}
}
