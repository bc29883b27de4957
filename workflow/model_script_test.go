package workflow_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/troupe-go/troupe/workflow"
)

// A modelScript is what the outside world does during one test, and what must be observed. It is written
// while the reference model runs, so that each event gets a minute of its own.
type modelScript struct {
	modelGenerator
	root, nodes, deadline, firstVersion int

	actions   []modelAction
	durations map[string]int // of sleeps and timeouts, in minutes
	attempts  map[string][]*modelAttempt
	fixed     map[string]int // when a bug is

	facts     map[string]string
	calls     map[string]int
	runs      []*refRun
	ambiguous bool // the documentation allows several outcomes

	minute, deployed int
	agenda           map[int]func()
	pending          []func() // in this minute
	coroutines       []func()
}

type modelAttempt struct {
	end, retry int // minutes
	err        error
}

type modelAction struct {
	minute  int
	kind    string
	run     string
	signal  refSignal
	version int
}

// newModelScript returns the first script of a seed that has only one right outcome.
func newModelScript(seed uint64) *modelScript {
	for random := rand.New(rand.NewPCG(seed, 0)); ; {
		s := &modelScript{
			modelGenerator: modelGenerator{Rand: random}, durations: map[string]int{}, attempts: map[string][]*modelAttempt{},
			fixed: map[string]int{}, facts: map[string]string{}, calls: map[string]int{}, agenda: map[int]func(){},
		}
		s.write()
		if !s.ambiguous && s.minute <= 150 {
			return s
		}
	}
}

func (s *modelScript) write() {
	s.root, s.nodes, s.firstVersion = s.program(modelPlace{}, 2+s.IntN(4)), 1, 1+min(s.IntN(4), 1)
	s.deployed = s.firstVersion
	if s.chance(10) {
		s.nodes = 3
	}
	root := s.start("root", modelInput{Program: s.root})
	if s.chance(15) {
		s.deadline = s.at(5+s.IntN(40), func() { root.cancel(true) })
	}
	s.schedule()
	s.soon(root.execute)
	for {
		for ; len(s.pending) > 0; s.pending = s.pending[1:] {
			s.pending[0]()
		}
		if len(s.agenda) == 0 {
			break
		}
		s.minute++
		if event := s.agenda[s.minute]; event != nil {
			s.soon(event)
			delete(s.agenda, s.minute)
		}
	}
	for _, stop := range s.coroutines {
		stop()
	}
}

func (s *modelScript) schedule() {
	span := 15 + s.IntN(40)
	plan := func(count int, kinds string) {
		for range count {
			s.at(1+s.IntN(span), func() { s.act(s.pick(kinds), s.target()) })
		}
	}
	plan(span/4+s.IntN(span/4), "send send keyed keyed method method repeat")
	plan(s.IntN(3), "wake wake retry")
	plan(s.IntN(2), "cancel cancel cancel terminate")
	plan(s.IntN(3), "crash crash restart") // more crashes in a row would stall a run
	for range s.IntN(3) {
		rollback := s.at(1+s.IntN(span), func() { s.deploy(1) })
		s.at(rollback+2+s.IntN(12), func() { s.deploy(2) })
	}
}

// at schedules an event for the first free minute from the given one, and returns that.
func (s *modelScript) at(minute int, event func()) int {
	for s.agenda[minute] != nil {
		minute++
	}
	s.agenda[minute] = event
	return minute
}

func (s *modelScript) later(event func()) int { return s.at(s.minute+1+s.IntN(4), event) }

func (s *modelScript) soon(event func()) { s.pending = append(s.pending, event) }

func (s *modelScript) note(key, value string) {
	if s.facts[key] == "" {
		s.facts[key] = modelFact(value, s.minute)
	}
}

func modelFact(value string, minute int) string { return fmt.Sprint(value, " @", minute) }

func (s *modelScript) start(id string, in modelInput) *refRun {
	r := &refRun{modelScript: s, id: id, pinned: s.deployed, taken: map[int]bool{}}
	s.runs = append(s.runs, r)
	r.spawn(nil, func(rt modelRuntime) (string, error) {
		result, err := r.main(rt.(*refBranch), &in)
		switch {
		case err == nil:
			r.finish(workflow.Succeeded, result, nil)
		case r.stopped && !r.expired && errors.Is(err, workflow.ErrCancelled):
			r.finish(workflow.Cancelled, "", err)
		default:
			r.finish(workflow.Failed, "", err)
		}
		return "", nil
	})
	return r
}

// target prefers the root, and then runs that have not ended.
func (s *modelScript) target() *refRun {
	if r := s.runs[s.IntN(len(s.runs))]; r.status == "" {
		return r
	}
	return s.runs[0]
}

// deploy restarts all nodes with a version of the code.
func (s *modelScript) deploy(version int) {
	s.actions = append(s.actions, modelAction{minute: s.minute, kind: "deploy", version: version})
	s.deployed = version
	for _, r := range slices.Clone(s.runs) {
		for _, b := range r.branches {
			if b.op != nil && b.op.suspend != nil && r.halted() {
				b.op.suspend()
			}
		}
		r.execute()
	}
}

// act does something to a run, and notes the answer that it must get.
func (s *modelScript) act(kind string, r *refRun) {
	a := modelAction{minute: s.minute, kind: kind, run: r.id, signal: refSignal{s.IntN(modelSignals), s.minute}}
	keyed := slices.DeleteFunc(slices.Clone(s.actions), func(e modelAction) bool {
		return e.kind != "keyed" || e.run != r.id || !slices.Contains(r.accepted, e.signal.value)
	})
	answer := "ok"
	switch {
	case kind == "crash" || kind == "restart":
	case kind == "repeat" && len(keyed) == 0:
		return
	case kind == "repeat":
		a.signal = keyed[s.IntN(len(keyed))].signal
	case kind == "retry" && r.stalled == nil:
		answer = "not stalled"
	case kind == "retry":
		r.retry()
	case r.status != "" && kind == "method": // a dead letter
	case r.status != "":
		answer = "finished"
	case kind == "cancel":
		r.cancel(false)
	case kind == "terminate":
		r.terminate()
	case kind == "wake" && r.stalled != nil:
		answer = "stalled"
	case kind == "wake" && r.halted():
		answer = "paused"
	case kind != "wake":
		r.send(a.signal)
	}
	s.actions = append(s.actions, a)
	s.note(a.String(), answer)
}

func (a modelAction) String() string {
	return fmt.Sprintf("%s %s %v in minute %d", a.kind, a.run, a.signal, a.minute)
}

// outcome is how a run is found after the last minute.
func (r *refRun) outcome() string {
	untaken := slices.DeleteFunc(slices.Clone(r.accepted), func(v int) bool { return r.taken[v] })
	if r.status == "" {
		return modelOutcome(workflow.Waiting, "", nil, untaken)
	}
	return modelOutcome(r.status, r.result, r.err, untaken)
}

func modelOutcome(status workflow.Status, result string, err error, untaken []int) string {
	return fmt.Sprintf("%s with %q, %s; untaken %v", status, result, modelClass(err), untaken)
}
