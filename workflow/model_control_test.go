//go:build full || acceptance

package workflow_test

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/workflow"
)

// This file has the reference model of restarts, deletions, parents and the limit.

// modelBeginning is the index of the op from which a run is restarted if it keeps none.
const modelBeginning = -1

// A modelLife is the start of a run, or a restart from an op of its program's body. The steps that it
// executes have keys of their own in the script.
type modelLife struct {
	minute, turn, from int
	quote              string // of the run's input
	fresh              bool   // it is a new run
	number, restarts   int    // among those of its ID, and since the latest fresh one; set by lifeAt
}

// lifeAt returns the life to which an op belongs in a function that is called in a minute.
func (s *modelScript) lifeAt(minute int, id string, in modelInput, op int) (found modelLife) {
	restarts := 0
	for i, l := range s.lives[id] {
		restarts++
		if l.fresh {
			restarts = 0
		}
		begun := l.minute < minute || l.minute == minute && l.quote == in.Quote
		if begun && (in.Turn > l.turn || in.Turn == l.turn && op >= l.from) {
			found, found.number, found.restarts = l, i, restarts
		}
	}
	return found
}

var modelLifeOfKey = regexp.MustCompile(`^(.*)/(\d+)~(\d+)/([^~]*)$`)

// earlierKeys returns the keys that the same op has in the earlier lives of its run.
func earlierKeys(key string) (keys []string) {
	parts := modelLifeOfKey.FindStringSubmatch(key)
	for life := range ok(strconv.Atoi(parts[3])) {
		keys = append(keys, fmt.Sprintf("%s/%s~%d/%s", parts[1], parts[2], life, parts[4]))
	}
	return keys
}

// withoutLife returns the part of an op's key that is the same in all lives of its run.
func withoutLife(key string) string { return modelLifeOfKey.ReplaceAllString(key, "$2/$4") }

func withoutStep(steps []string, key string) []string {
	return slices.DeleteFunc(steps, func(step string) bool { return step == withoutLife(key) })
}

// mayShareKey reports whether the second step repeats the first in the same run, and the outcome of the first
// was unknown.
func (s *modelScript) mayShareKey(first, second string) bool {
	a, b := modelLifeOfKey.FindStringSubmatch(first), modelLifeOfKey.FindStringSubmatch(second)
	between := s.lives[b[1]][min(ok(strconv.Atoi(a[3]))+1, len(s.lives[b[1]])):]
	between = between[:max(min(ok(strconv.Atoi(b[3]))-ok(strconv.Atoi(a[3])), len(between)), 0)]
	sameRun := a[1] == b[1] && !slices.ContainsFunc(between, func(l modelLife) bool { return l.fresh })
	known := strings.HasPrefix(s.facts[first], "ok") || strings.HasPrefix(s.facts[first], "declined")
	return sameRun && a[2] == b[2] && a[4] == b[4] && !known
}

func (s *modelScript) cover(subject string, covered bool) {
	s.subjects[subject] = s.subjects[subject] || covered
}

// A refTurn is what a restart needs to know of a run's current turn.
type refTurn struct {
	input       modelInput
	checkpoints []refCheckpoint // one for each op of the body that has begun
	kept        int             // so many are not executed, but replayed
	resumes     bool            // the next call of beginTurn is that of a restart
	sharing     bool            // it has asked for the shared child

	failing, compensated bool // the function has failed; a compensation has begun
	undone               int  // the lowest index of a compensation that has ended
}

// A refCheckpoint is the state of a run before an op of its body.
type refCheckpoint struct {
	name   string // of the op's step; empty if the model cannot restart from it
	undos  int
	taken  map[int]bool
	chunks map[string]bool

	done, failed bool
	result       string
}

func (r *refRun) beginTurn(in modelInput) {
	if !r.resumes {
		r.refTurn, r.undos = refTurn{input: in}, nil
	}
	r.resumes, r.undone = false, math.MaxInt
}

func (b *refBranch) life(in modelInput, op int) modelLife { return b.lifeAt(b.minute, b.id, in, op) }

func (b *refBranch) top(o modelOp, index int, f func() (string, error)) (string, error) {
	if index < b.kept {
		return b.checkpoints[index].result, nil
	}
	c := refCheckpoint{undos: len(b.undos), taken: maps.Clone(b.taken), chunks: maps.Clone(b.chunks)}
	tangled := slices.ContainsFunc(b.branches, func(other *refBranch) bool {
		beside := other != b && other != b.parent
		return beside && (other.until != nil || other.took != nil && (other.selected || !other.read))
	})
	simple := strings.Contains("step sleep wait call", o.kind) || o.kind == "saga" && o.n == 0
	if simple && !tangled && !b.stopped {
		c.name = modelPlayer{}.name(o)
	}
	b.checkpoints = append(b.checkpoints, c)
	result, err := f()
	last := &b.checkpoints[index]
	last.done, last.result = true, result
	last.failed = err != nil && modelClass(err) != "cancelled"
	return result, err
}

// rewind restarts the run at a random place. It returns no answer if the model does not cover the run's state.
func (r *refRun) rewind() (options []workflow.RestartOption, answer string) {
	paused := r.status == "" && r.pinned > r.deployed
	if paused || len(r.checkpoints) == 0 || r.entangled() {
		return nil, ""
	}
	from := r.IntN(len(r.checkpoints))
	if last := len(r.checkpoints) - 1; r.checkpoints[last].failed && r.chance(70) {
		from = last
	}
	c := r.checkpoints[from]
	options = []workflow.RestartOption{workflow.From(c.name)}
	if c.failed && r.status == workflow.Failed {
		options = nil
	}
	switch usable := c.name != "" && c.done && r.pinned <= r.deployed; {
	case r.status == "" && r.stalled == nil: // only a run that has ended or stalled can be restarted
		return []workflow.RestartOption{workflow.FromBeginning()}, "cannot restart"
	case usable && r.undone < c.undos:
		return options, "cannot restart"
	case !usable || r.compensated || r.failing && c.undos > 0:
		from, options = modelBeginning, []workflow.RestartOption{workflow.FromBeginning()}
	}
	if r.stalled != nil || r.status == workflow.Terminated {
		if answer := r.mayGoBack(r.checkpoints[max(from, 0)]); answer != "ok" {
			return options, answer
		}
	}
	r.cover("default restart", options == nil)
	r.cover("terminated child", slices.ContainsFunc(r.descendants(), func(d *refRun) bool { return d.status == workflow.Terminated }))
	r.restart(from, r.input).execute()
	return options, "ok"
}

// mayGoBack answers the restart of a stalled or terminated run from a checkpoint. Its function has not returned, so
// the restart is refused if an effect is under way, if a compensation has begun, or if one would be dropped. It
// returns no answer if that depends on what the engine has stored while the run was halted.
func (r *refRun) mayGoBack(c refCheckpoint) (answer string) {
	hasPendingEffect := slices.ContainsFunc(r.branches, func(b *refBranch) bool { return b.op != nil && b.op.hasEffect })
	switch {
	case r.compensated || len(r.undos) > c.undos:
		return "cannot restart"
	case !hasPendingEffect:
		return "ok"
	case len(r.backlog) == 0 && (len(r.begun) > 0 || len(r.openChildren()) > 0):
		return "cannot restart"
	}
	return ""
}

// entangled reports whether a restart would repeat a child that others may want, one that compensates by itself,
// one that was terminated and cannot go back, one with a key in doubt, or one whose earlier turns have taken signals.
func (r *refRun) entangled() bool {
	return slices.ContainsFunc(r.runs, func(other *refRun) bool {
		descendant := strings.HasPrefix(other.id, r.id+"/")
		busy := other.status == "" && (other.failing && !other.abandoned || other.halted())
		tookSignals := len(other.checkpoints) > 0 && slices.Contains(slices.Collect(maps.Values(other.checkpoints[0].taken)), true)
		cannotGoBack := other.status == workflow.Terminated && (other.failing || other.mayGoBack(refCheckpoint{}) != "ok")
		return (other == r || descendant) && other.sharing || descendant && (busy || cannotGoBack || other.hasKeyInDoubt() || tookSignals || other.foreign)
	})
}

// hasKeyInDoubt reports whether a compensation may have undone a step whose outcome is unknown. Only the run's own
// restart can choose that key.
func (r *refRun) hasKeyInDoubt() bool {
	for key, fact := range r.facts {
		isUnknown := strings.HasPrefix(fact, "interrupted") || strings.HasPrefix(fact, "unavailable")
		if r.compensated && isUnknown && strings.HasPrefix(key, r.id+"/") {
			return true
		}
	}
	return false
}

func (r *refRun) descendants() []*refRun {
	return slices.DeleteFunc(slices.Clone(r.runs), func(other *refRun) bool { return !strings.HasPrefix(other.id, r.id+"/") })
}

// restart replaces the run by one that keeps the ops before from. With another input it keeps no turn.
func (r *refRun) restart(from int, in modelInput) *refRun {
	if r.status == "" {
		for _, o := range r.openChildren() {
			r.find(o.child).leave(o, false)
		}
	}
	next := &refRun{modelScript: r.modelScript, id: r.id, first: r.first, born: r.born, pinned: r.pinned, accepted: r.accepted, sent: r.sent}
	next.taken, next.retaken, next.chunks = maps.Clone(r.taken), maps.Clone(r.retaken), maps.Clone(r.chunks)
	next.owner, next.restarted = r.owner, r.minute
	if r.status == "" {
		next.parents = r.parents
		next.begunEarlier = slices.Concat(r.begunEarlier, r.begun)
	}
	if in.Turn == 0 {
		next.first = in
	}
	r.status, r.stalled = "replaced", nil

	c := r.checkpoints[max(from, 0)]
	next.refTurn = refTurn{input: in, checkpoints: slices.Clone(r.checkpoints[:max(from, 0)]), kept: max(from, 0), resumes: true}
	next.undos = slices.Clone(r.undos[:c.undos])
	maps.DeleteFunc(next.chunks, func(key string, _ bool) bool {
		_, earlier := c.chunks[key]
		return !earlier || in.Turn != r.input.Turn
	})
	r.cover("restart from a step", from > 0)
	r.cover("dropped chunk", len(next.chunks) < len(r.chunks))
	for _, s := range next.sent {
		if next.taken[s.value] && !c.taken[s.value] {
			next.taken[s.value], next.retaken[s.value] = false, true
		}
		if !next.taken[s.value] {
			next.queue = append(next.queue, s)
		}
	}
	if from == modelBeginning {
		next.pinned = r.deployed
	}
	r.lives[r.id] = append(r.lives[r.id], modelLife{minute: r.minute, turn: in.Turn, from: from, quote: in.Quote})
	r.launch(next, in).renewDeadline()
	return next
}

// renewDeadline gives the root its deadline, from now.
func (r *refRun) renewDeadline() {
	if r.id == "root" && r.deadline > 0 {
		due := r.minute + r.deadline
		got := r.at(due, r.expire)
		r.ambiguous = r.ambiguous || got != due
	}
}

func (r *refRun) expire() { r.cancel(true) }

func (r *refRun) delete() {
	r.terminate()
	r.deleted, r.chunks = true, nil
}

// A refFamily is a run's parents.
type refFamily struct {
	parents  []refParent
	next     []refParent // they have come while it was abandoned, and wait for its end
	owner    *refRun     // the life of the parent that has started it
	ended    int         // the minute
	released int         // the minute in which a parent last cancelled it

	abandoned bool // its last parent has stopped it
	foreign   bool // a later run with its parent's ID has read its result
}

type refParent struct {
	run   *refRun
	op    *refOp
	input modelInput
}

func (p refParent) answer(result string, err error) {
	p.run.soon(func() { p.run.happen(func() { p.op.end(result, err) }) })
}

func (r *refRun) openChildren() (ops []*refOp) {
	for _, b := range r.branches {
		if o := b.op; o != nil && o.child != "" && !o.done && r.find(o.child) != nil {
			ops = append(ops, o)
		}
	}
	return ops
}

func (r *refRun) answerParents() {
	for _, p := range r.parents {
		p.answer(r.result, r.err)
	}
	for _, p := range r.next {
		r.soon(func() { r.attach(p) })
	}
}

// attach makes a parent wait for the run with an ID, which it starts or repeats if necessary.
func (s *modelScript) attach(p refParent) {
	r := s.find(p.op.child)
	exists := r != nil && !r.deleted
	// A parent that was restarted gives another quote.
	repeats := exists && r.owner.id == p.run.id && r.owner.born == p.run.born && r.first != p.input
	unwanted := exists && r.abandoned && r.status != workflow.Succeeded
	// The child's own restart has taken back the cancellation by its parent's restart, so it still
	// works on the parent's earlier request.
	revived := repeats && !unwanted && r.status == "" && len(r.parents) > 0
	switch {
	case revived:
		r.next = append(r.next, p)
		return
	case unwanted && r.status == "":
		s.ambiguous = s.ambiguous || !repeats // the engine's functions could not tell their lives apart
		r.next = append(r.next, p)
		return
	case repeats:
		r = r.restart(modelBeginning, p.input)
	case !exists || unwanted:
		s.ambiguous = s.ambiguous || r != nil && r.ended == s.minute
		r = s.start(p.op.child, p.input)
	case r.first != p.input:
		r.foreign = true
		p.answer("", workflow.ErrOtherInput)
		return
	case r.status != "":
		r.foreign = true
		s.ambiguous = s.ambiguous || r.ended == s.minute
		p.answer(r.result, r.err)
		return
	default:
		s.ambiguous = s.ambiguous || r.released == s.minute
	}
	r.owner, r.parents = p.run, append(r.parents, p)
	s.cover("two parents", len(r.parents) > 1)
	s.cover("repeated child", repeats)
	s.cover("abandoned child", unwanted && !repeats)
	s.soon(r.execute)
}

// leave is called for a parent that is cancelled or terminated.
func (r *refRun) leave(o *refOp, terminated bool) {
	its := func(p refParent) bool { return p.op == o }
	if i := slices.IndexFunc(r.next, its); i >= 0 {
		r.next[i].answer("", workflow.ErrCancelled)
		r.next = slices.Delete(r.next, i, i+1)
	}
	i := slices.IndexFunc(r.parents, its)
	if i < 0 || r.status != "" {
		return
	}
	r.ambiguous = r.ambiguous || r.id == modelShared && r.released == r.minute // in either order
	r.ambiguous = r.ambiguous || r.deployedAt == r.minute                      // the child may resume first
	mayGetPermitLater := r.permit.holder.run == r && r.permit.passedOn == r.minute
	r.ambiguous = r.ambiguous || mayGetPermitLater
	r.released = r.minute
	p := r.parents[i]
	switch {
	case len(r.parents) > 1:
		r.parents = slices.Delete(r.parents, i, i+1)
		p.answer("", workflow.ErrCancelled)
	case terminated:
		r.parents, r.abandoned = nil, true
		r.terminate()
	default:
		r.abandoned = r.abandoned || !r.stopped && !r.failing
		r.cancel(false)
	}
}

// A refPermit is the only permit of the limit.
type refPermit struct {
	holder   refWaiter
	since    int // the minute in which it was taken without a wait
	passedOn int // the minute in which a waiter got it
	waiters  []refWaiter
}

type refWaiter struct {
	run   *refRun
	op    *refOp
	begin func()
}

func (w refWaiter) gone() bool { return w.op == nil || w.op.done || w.run.status != "" }

func (s *modelScript) acquire(r *refRun, o *refOp, begin func()) {
	p := &s.permit
	s.grant()
	if p.holder.op == nil {
		p.holder, p.since = refWaiter{r, o, begin}, s.minute
		begin()
		return
	}
	// The model does not say which of two steps goes first.
	justTaken := p.since == s.minute || p.passedOn == s.minute
	s.ambiguous = s.ambiguous || justTaken || len(p.waiters) > 0
	p.waiters = append(p.waiters, refWaiter{r, o, begin})
}

// grant passes the permit on once its holder's attempt has ended.
func (s *modelScript) grant() {
	p := &s.permit
	waited := len(p.waiters) > 0
	s.ambiguous = s.ambiguous || slices.ContainsFunc(p.waiters, func(w refWaiter) bool { return !w.gone() && w.run.halted() })
	p.waiters = slices.DeleteFunc(p.waiters, refWaiter.gone)
	if !p.holder.gone() && p.holder.op.suspend != nil {
		return
	}
	p.holder = refWaiter{}
	// A step that is cancelled in the minute in which the permit is returned may get it first.
	s.ambiguous = s.ambiguous || waited && len(p.waiters) == 0
	if len(p.waiters) > 0 {
		p.holder, p.waiters = p.waiters[0], p.waiters[1:]
		p.passedOn = s.minute
		p.holder.begin()
		s.cover("wait for a permit", true)
		holder := p.holder
		s.soon(func() { s.ambiguous = s.ambiguous || holder.gone() || holder.run.halted() })
	}
}
