//go:build full || acceptance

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
	runs      []*refRun              // the latest with each ID
	lives     map[string][]modelLife // by ID
	permit    refPermit
	subjects  map[string]bool // that it covers
	ambiguous bool            // the documentation allows several outcomes

	minute, deployed int
	deployedAt       int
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
	options []workflow.RestartOption

	followsCompensation bool // it restarts a run in whose family a compensation has begun
}

// modelSubjects are rare in scripts with one right outcome, so each seed asks for one.
var modelSubjects = []string{
	"", "restart from a step", "new run", "two parents", "wait for a permit", "dropped chunk", "repeated child", "abandoned child",
	"default restart", "terminated child",
}

// newModelScript returns the first script of a seed that has only one right outcome, and the seed's subject.
func newModelScript(seed uint64) *modelScript {
	subject := modelSubjects[seed/2%uint64(len(modelSubjects))]
	for random := rand.New(rand.NewPCG(seed, 0)); ; {
		s := &modelScript{
			modelGenerator: modelGenerator{Rand: random}, durations: map[string]int{}, attempts: map[string][]*modelAttempt{},
			fixed: map[string]int{}, facts: map[string]string{}, calls: map[string]int{}, agenda: map[int]func(){},
			lives: map[string][]modelLife{}, subjects: map[string]bool{"": true},
		}
		s.write()
		if !s.ambiguous && s.minute <= 150 && s.subjects[subject] {
			return s
		}
	}
}

func (s *modelScript) write() {
	s.shared = s.program(modelPlace{depth: 2, child: true, shared: true}, 1+s.IntN(2))
	s.root, s.nodes, s.firstVersion = s.program(modelPlace{}, 2+s.IntN(4)), 1, 1+min(s.IntN(4), 1)
	s.deployed = s.firstVersion
	if s.chance(10) {
		s.nodes = 3
	}
	root := s.start("root", modelInput{Program: s.root})
	if s.chance(15) {
		s.deadline = s.at(5+s.IntN(40), func() { root.expire() })
	}
	s.schedule()
	s.soon(root.execute)
	for {
		for ; len(s.pending) > 0; s.pending = s.pending[1:] {
			s.pending[0]()
			s.grant()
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
	plan(span/4+s.IntN(span/4), "send send keyed keyed method method repeat upsert")
	plan(s.IntN(3), "rewind rewind rewind delete")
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
	r := &refRun{modelScript: s, id: id, first: in, pinned: s.deployed, born: s.minute}
	r.taken, r.retaken, r.chunks = map[int]bool{}, map[int]bool{}, map[string]bool{}
	s.lives[id] = append(s.lives[id], modelLife{minute: s.minute, from: modelBeginning, quote: in.Quote, fresh: true})
	return s.launch(r, in)
}

// find returns the latest run with an ID, or nil.
func (s *modelScript) find(id string) *refRun {
	if i := slices.IndexFunc(s.runs, func(r *refRun) bool { return r.id == id }); i >= 0 {
		return s.runs[i]
	}
	return nil
}

// launch puts a run in the place of the one with its ID, and gives it a function.
func (s *modelScript) launch(r *refRun, in modelInput) *refRun {
	if i := slices.Index(s.runs, s.find(r.id)); i >= 0 {
		s.runs[i] = r
	} else {
		s.runs = append(s.runs, r)
	}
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

// target prefers the root, and then runs that have not ended. It may have been deleted.
func (s *modelScript) target() *refRun {
	if r := s.runs[s.IntN(len(s.runs))]; r.status == "" {
		return r
	}
	return s.runs[0]
}

// deploy restarts all nodes with a version of the code.
func (s *modelScript) deploy(version int) {
	s.actions = append(s.actions, modelAction{minute: s.minute, kind: "deploy", version: version})
	s.deployed, s.deployedAt = version, s.minute
	s.ambiguous = s.ambiguous || len(s.permit.waiters) > 0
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
	r = s.find(r.id)
	if kind == "upsert" {
		kind = "send or start"
	}
	a := modelAction{minute: s.minute, kind: kind, run: r.id, signal: refSignal{s.IntN(modelSignals), s.minute}}
	keyed := slices.DeleteFunc(slices.Clone(s.actions), func(e modelAction) bool {
		return e.kind != "keyed" || e.run != r.id || !slices.Contains(r.accepted, e.signal.value)
	})
	answer := "ok"
	switch {
	case kind == "crash" || kind == "restart":
		s.ambiguous = s.ambiguous || len(s.permit.waiters) > 0 // the holder must ask again
	case r.deleted && r.id == "root" && (kind == "start" || kind == "send or start"):
		r = s.start("root", r.first)
		r.renewDeadline()
		s.subjects["new run"] = true
		if kind != "start" {
			r.send(a.signal)
		}
		r.execute()
	case r.deleted || kind == "start":
		return
	case kind == "delete":
		r.delete()
		s.later(func() { s.act(s.pick("start upsert"), r) })
	case kind == "rewind":
		a.followsCompensation = r.compensated || slices.ContainsFunc(r.descendants(), func(d *refRun) bool { return d.compensated })
		a.options, answer = r.rewind()
		if answer == "" {
			return
		}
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
	if r.deleted {
		return workflow.ErrNotFound.Error()
	}
	untaken := slices.DeleteFunc(slices.Clone(r.accepted), func(v int) bool { return r.taken[v] })
	if r.status == "" {
		return modelOutcome(workflow.Waiting, "", nil, untaken)
	}
	return modelOutcome(r.status, r.result, r.err, untaken)
}

func modelOutcome(status workflow.Status, result string, err error, untaken []int) string {
	return fmt.Sprintf("%s with %q, %s; untaken %v", status, result, modelClass(err), untaken)
}
