//go:build full || acceptance

package workflow_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/troupe-go/troupe/workflow"
)

// This file generates workflows, and interprets them on a [modelRuntime].

// A modelRuntime is one branch of a run, in the engine or in the reference model. A name is unique in
// its run or its item of Each, and a key among all runs and turns.
type modelRuntime interface {
	version() int
	life(in modelInput, op int) modelLife
	top(o modelOp, index int, f func() (string, error)) (string, error) // an op of the program's body
	step(name, key string, s modelStep) error
	sleep(name, key string) error
	wait(name, key string, signal int, timeout bool) (int, error)
	call(name, key string) (int, error)
	child(name, id string, in modelInput) (string, error)
	detach(name, key string, in modelInput) error
	burst(name string) error // stores so many events that the run is cached
	bug(key string)          // stalls the run until it is fixed
	fork(f modelBody) (future any)
	get(future any) (string, error)
	first(name string, race bool, futures []any) int
	each(name string, count, limit int, f func(modelRuntime, int) (string, error)) ([]string, error)
	undo(name string, always bool, f func(modelRuntime) error)
}

type modelBody func(modelRuntime) (string, error)

type modelInput struct {
	Program, Turn int
	Carried       string // the results of the earlier turns
	Quote         string // of a child; it changes when its parent is restarted
}

type modelProgram struct {
	body  []modelOp
	turns int
}

type modelOp struct {
	kind     string
	id       int
	n, limit int  // a count, a signal or a program; the limit of Each
	flag     bool // see modelPlayer.do
	step     modelStep
	blocks   [][]modelOp
}

// A modelStep says how the outside service of a step behaves.
type modelStep struct {
	quick         int  // attempts that fail at once
	slow          int  // attempts that then fail after minutes, with RetryAfter
	exhausted     bool // the last of those is the last that Attempts allows
	declined      bool // the next one is refused for good
	stalls        bool // its compensation returns that error; the step succeeds when it is repeated
	interruptible bool
	limited       bool // each attempt needs the only permit of a limit
	writes        bool // to a stream
}

const (
	modelSignals = 4
	modelShared  = "shared" // the ID of the run that several parents may wait for
)

type modelGenerator struct {
	*rand.Rand
	programs []modelProgram
	ids      int
	shared   int // the program of the run that several parents may wait for
}

// A modelPlace is where in a program an op is.
type modelPlace struct {
	depth           int
	branch, contest bool // beside other branches; in a Race
	child, shared   bool
}

func (g *modelGenerator) chance(percent int) bool { return g.IntN(100) < percent }

func (g *modelGenerator) pick(words string) string {
	all := strings.Fields(words)
	return all[g.IntN(len(all))]
}

func (g *modelGenerator) named(o modelOp) modelOp {
	g.ids++
	o.id = g.ids
	return o
}

// program adds a program, and returns its index.
func (g *modelGenerator) program(at modelPlace, length int) int {
	p := modelProgram{turns: 1, body: g.block(at, length)}
	if at.child { // so that it does not end in the minute of its start
		p.body = append([]modelOp{g.named(modelOp{kind: "sleep"})}, p.body...)
	}
	if g.chance(30) {
		p.turns = 2 + g.IntN(2)
	}
	g.programs = append(g.programs, p)
	return len(g.programs) - 1
}

func (g *modelGenerator) block(at modelPlace, length int) (ops []modelOp) {
	for range length {
		o := g.op(at)
		ops = append(ops, o)
		if strings.Contains("call child shared detach burst bug", o.kind) { // what follows gets a minute of its own
			ops = append(ops, g.named(modelOp{kind: "sleep"}))
		}
	}
	return ops
}

func (g *modelGenerator) op(at modelPlace) modelOp {
	kinds := "step step saga saga wait wait wait sleep call"
	if at.depth < 2 {
		kinds += " race race race select select each fork loop try child"
	}
	if !at.shared && (at.branch || at.child) {
		kinds += " shared"
	}
	if at.depth == 0 {
		kinds += " saga saga race background child detach burst bug"
	}
	o := g.leaf(g.pick(kinds))
	inner, beside := at, at
	inner.depth++
	beside.depth, beside.branch = inner.depth, true
	switch o.kind {
	case "saga":
		o.n, o.flag = 0, g.chance(30)
		if o.step.interruptible && !at.branch {
			o.n = 1
		}
		o.blocks = [][]modelOp{g.compensation()}
	case "race", "fork":
		beside.contest = at.contest || o.kind == "race"
		for range 2 + g.IntN(2) {
			o.blocks = append(o.blocks, g.block(beside, 1+g.IntN(3)/2))
		}
	case "select":
		for range 2 + g.IntN(2) {
			o.blocks = append(o.blocks, []modelOp{g.leaf(g.pick("wait wait wait step sleep"))})
		}
		o.n = 1 + g.IntN(len(o.blocks))
	case "each", "background":
		o.n, o.limit, o.blocks = 2+g.IntN(3), 1+g.IntN(3), [][]modelOp{g.block(beside, 1)}
	case "loop", "try":
		o.n, o.flag, o.blocks = 2+g.IntN(2), o.flag && !at.contest, [][]modelOp{g.block(inner, 1+g.IntN(2))}
	case "child", "detach":
		o.n = g.program(modelPlace{depth: at.depth + 1, child: true, shared: at.shared}, 1+g.IntN(2))
	case "shared":
		o.n = g.shared
	}
	return o
}

func (g *modelGenerator) leaf(kind string) modelOp {
	s := modelStep{interruptible: g.chance(40), declined: g.chance(10), writes: g.chance(25)}
	if g.chance(25) {
		s.slow, s.exhausted = 1+g.IntN(2), g.chance(25)
	}
	if g.chance(15) {
		s.quick = []int{1, 2, 150}[g.IntN(3)] // 150 have the log compacted
	}
	s.limited = s.quick == 0 && g.chance(40)
	return g.named(modelOp{kind: kind, n: g.IntN(modelSignals), flag: g.chance(70), step: s})
}

// compensation may handle the failure of one step, and may be stalled by that of another.
func (g *modelGenerator) compensation() (ops []modelOp) {
	if g.chance(25) {
		refused := g.named(modelOp{kind: "step", step: modelStep{declined: true}})
		ops = append(ops, g.named(modelOp{kind: "try", blocks: [][]modelOp{{refused}}}))
	}
	if g.chance(25) {
		ops = append(ops, g.leaf(g.pick("sleep wait")))
	}
	last := g.leaf("step")
	last.step.exhausted, last.step.declined, last.step.stalls = false, g.chance(25), true
	return append(ops, last)
}

// modelClass is what the comparison keeps of an error.
func modelClass(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, workflow.ErrCancelled):
		return "cancelled"
	case errors.Is(err, workflow.ErrTerminated):
		return "terminated"
	case errors.Is(err, workflow.ErrTimeout):
		return "timeout"
	case errors.Is(err, workflow.ErrFinished):
		return "finished"
	case errors.Is(err, workflow.ErrNotStalled):
		return "not stalled"
	case errors.Is(err, workflow.ErrCannotRestart):
		return "cannot restart"
	case errors.Is(err, workflow.ErrOtherInput):
		return "other input"
	case errors.Is(err, errDeclined):
		return "declined"
	case strings.Contains(err.Error(), "unavailable"):
		return "unavailable"
	}
	return err.Error()
}

// A modelPlayer interprets a program, and notes what its code sees.
type modelPlayer struct {
	modelRuntime
	note         func(key, value string)
	scope, round string // of Each and of loops
	family       string // scope without the life, so that the IDs of children are used again
	quote        string
}

// playModel executes one turn of a run. It returns the input of the next one, if there is one.
func playModel(rt modelRuntime, note func(key, value string), programs []modelProgram, id string, in modelInput) (string, *modelInput, error) {
	scope := func(l modelLife) string { return fmt.Sprint(id, "/", in.Turn, "~", l.number, "/") }
	note(scope(rt.life(in, modelBeginning))+"version", fmt.Sprint(rt.version()))
	results := in.Carried
	for i, o := range programs[in.Program].body {
		l := rt.life(in, i)
		p := modelPlayer{modelRuntime: rt, note: note, scope: scope(l), family: fmt.Sprint(id, "/", in.Turn, "/")}
		p.quote = fmt.Sprint(in.Quote, ".", l.restarts)
		result, err := rt.top(o, i, func() (string, error) { return p.do(o) })
		if err != nil {
			return "", nil, err
		}
		results += result
	}
	if in.Turn+1 < programs[in.Program].turns {
		return "", &modelInput{in.Program, in.Turn + 1, results, in.Quote}, nil
	}
	return results, nil, nil
}

func (p modelPlayer) on(rt modelRuntime) modelPlayer {
	p.modelRuntime = rt
	return p
}

func (p modelPlayer) name(o modelOp) string { return fmt.Sprint(o.kind, o.id, p.round) }

func (p modelPlayer) block(ops []modelOp) (results string, _ error) {
	for _, o := range ops {
		result, err := p.do(o)
		if err != nil {
			return "", err
		}
		results += result
	}
	return results, nil
}

func (p modelPlayer) forks(blocks [][]modelOp) (futures []any) {
	for _, ops := range blocks {
		futures = append(futures, p.fork(func(rt modelRuntime) (string, error) { return p.on(rt).block(ops) }))
	}
	return futures
}

func (p modelPlayer) do(o modelOp) (result string, err error) {
	name := p.name(o)
	key := p.scope + name
	switch o.kind {
	case "step", "saga":
		return "", p.saga(o)
	case "sleep":
		err = p.sleep(name, key)
	case "wait": // flag: with a timeout
		n, err := p.wait(name, key, o.n, o.flag)
		if err == nil {
			p.note(key, fmt.Sprint("signal ", n))
			return fmt.Sprint(n, " "), nil
		}
		p.note(key, modelClass(err))
		if errors.Is(err, workflow.ErrTimeout) {
			return "- ", nil
		}
		return "", err
	case "call":
		var applied int
		applied, err = p.call(name, key)
		result = fmt.Sprint("x", applied, " ")
	case "child":
		result, err = p.child(name, p.family+name, modelInput{Program: o.n, Quote: p.quote})
	case "shared":
		result, err = p.child(name, modelShared, modelInput{Program: o.n})
	case "detach":
		err = p.detach(name, key, modelInput{Program: o.n})
	case "burst":
		return "", p.burst(name)
	case "bug":
		p.bug(key)
		return "", nil
	default:
		return p.compose(o)
	}
	p.note(key, modelClass(err)+" "+result)
	return result, err
}

// saga performs a step. A compensation is registered after it or, if n is 1, before. flag means Finally.
func (p modelPlayer) saga(o modelOp) error {
	name := p.name(o)
	register := func() {
		p.undo("undo "+name, o.flag, func(rt modelRuntime) error {
			_, err := p.on(rt).block(o.blocks[0])
			return err
		})
	}
	if o.kind == "saga" && o.n == 1 {
		register()
	}
	err := p.step(name, p.scope+name, o.step)
	seen := modelClass(err)
	if errors.Is(err, workflow.ErrInterrupted) {
		seen = "interrupted"
	}
	if o.step.stalls { // it has two results if it is repeated
		name += " " + seen
	}
	p.note(p.scope+name, seen)
	if o.kind == "saga" && o.n == 0 && err == nil {
		register()
	}
	return err
}

func (p modelPlayer) compose(o modelOp) (results string, err error) {
	switch o.kind {
	case "race":
		return p.race(o)
	case "select":
		return p.selects(o)
	case "background":
		p.forks(o.blocks)
	case "fork":
		for _, future := range p.forks(o.blocks) {
			result, failed := p.get(future)
			results, err = results+result, errors.Join(err, failed)
		}
	case "each":
		all, err := p.each(p.name(o), o.n, o.limit, func(rt modelRuntime, i int) (string, error) {
			item := p.on(rt)
			item.scope += fmt.Sprint(p.name(o), "/", i, "/")
			item.family += fmt.Sprint(p.name(o), "/", i, "/")
			return item.block(o.blocks[0])
		})
		return strings.Join(all, ","), err
	case "loop":
		for i := 0; i < o.n && err == nil; i++ {
			round, result := p, ""
			round.round += fmt.Sprint(".", i)
			result, err = round.block(o.blocks[0])
			results += result
		}
	case "try": // flag: it even ignores a cancellation
		results, err = p.block(o.blocks[0])
		if err != nil && (o.flag || !errors.Is(err, workflow.ErrCancelled)) {
			return "! ", nil
		}
	}
	return results, err
}

// choose returns the first future's index and result. A cancellation ends several at once, so it has no winner.
func (p modelPlayer) choose(name string, race bool, futures []any) (int, string, error) {
	i := p.first(name, race, futures)
	result, err := p.get(futures[i])
	if !errors.Is(err, workflow.ErrCancelled) {
		p.note(p.scope+name, fmt.Sprint("winner ", i))
	}
	return i, fmt.Sprint("#", i, " ", result), err
}

// race waits for the losers too if flag is set.
func (p modelPlayer) race(o modelOp) (string, error) {
	futures := p.forks(o.blocks)
	_, result, err := p.choose(p.name(o), true, futures)
	for i := 0; o.flag && i < len(futures); i++ {
		_, _ = p.get(futures[i])
	}
	return result, err
}

// selects reads the first n futures, and leaves the others. With flag, it gives them time to return first.
func (p modelPlayer) selects(o modelOp) (results string, _ error) {
	futures := p.forks(o.blocks)
	if o.flag {
		name := p.name(o) + " later"
		if err := p.sleep(name, p.scope+name); err != nil {
			return "", err
		}
	}
	var keys []string
	for _, ops := range o.blocks {
		keys = append(keys, p.scope+p.name(ops[0]))
		p.note(keys[len(keys)-1]+" offered", "")
	}
	for round := range o.n {
		i, result, err := p.choose(fmt.Sprint(p.name(o), "#", round), false, futures)
		if err != nil {
			return "", err
		}
		p.note(keys[i]+" read", "")
		results += result
		futures, keys = append(futures[:i], futures[i+1:]...), append(keys[:i], keys[i+1:]...)
	}
	return results, nil
}
