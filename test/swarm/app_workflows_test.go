package swarm

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// runTask runs the job with an ID. A ticket's task has none, and only takes time.
func (a *app) runTask(ctx context.Context, id string) (Reply, error) {
	if id == "" {
		return Reply{}, sleep(ctx, 2*time.Second)
	}
	j := a.jobs[id]
	r, err := a.work(ctx, j, j.effect)
	if !j.alwaysFails {
		return r, err
	}
	if attempt := entity.TaskAttempt(ctx); attempt > fewAttempts {
		a.failf("attempts: %s makes attempt %d of %d", id, attempt, fewAttempts)
	}
	if j.fails > 0 {
		panic("a planned panic")
	}
	return r, errors.New("planned for every attempt")
}

func (a *app) taskFor(j *job) *entity.Task[string, Reply] {
	if j.alwaysFails {
		return a.failingTask.With(a.optionsOf(j)...)
	}
	return a.task.With(a.optionsOf(j)...)
}

// work is the function of every task and step.
func (a *app) work(ctx context.Context, j *job, call *effect) (r Reply, err error) {
	a.jobsBegun.Add(1)
	if j.key != "" {
		defer a.hold(a.process, j.key)()
	}
	if err := sleep(ctx, j.takes); err != nil {
		return r, err
	}
	if err := a.misbehave(ctx, jobFunction); err != nil {
		return r, err
	}
	a.waitWhileFrozen()
	for i, attempt := 0, a.clock.Add(1); j.stream && i < 3 && err == nil; i++ {
		word := fmt.Sprintf("%d.%d ", attempt, i)
		r.Was += word
		err = errors.Join(a.words.Write(ctx, word), sleep(ctx, 15*time.Millisecond))
	}
	if err == nil && entity.TaskAttempt(ctx) <= j.fails {
		err = errors.New("planned")
	}
	if err == nil && call != nil {
		_, err = a.method(call)(entity.WithKey(ctx, entity.TaskKey(ctx)), a.kinds[call.at%2].typ.From(ctx), idOf(call.at), Arg{Effect: call.id})
	}
	return r, err
}

func (a *app) optionsOf(j *job, more ...entity.Option) []entity.Option {
	if j.key != "" {
		more = append(more, a.limit.For(j.key))
	}
	return more
}

// saga is the function of every planned run. After a failure, it undoes whatever has succeeded.
func (a *app) saga(w workflow.Ctx, in RunInput) (Reply, error) {
	_ = a.misbehave(a.ctx, workflowFunction) // it must be deterministic, so it only takes time
	f, texts := a.flows[in.Flow], map[string]string{}
	if a.version == 2 {
		workflow.Now(w, "added in the second version")
	}
	for i := in.From; i < len(f.steps); i++ {
		s, name := f.steps[i], fmt.Sprint("s", i)
		if s.kind == "continue" {
			return Reply{}, workflow.Continue(w, RunInput{in.Flow, i + 1})
		}
		if err := a.runStep(w, name, s, texts); err != nil {
			return Reply{}, err
		}
		if s.kind == "call" || s.kind == "child" {
			a.undoOnFailure(w, name, s.undoable())
		}
	}
	var err error
	if f.fail {
		_, err = workflow.Step(w, "last", func(context.Context) (Reply, error) {
			if a.firstTime(f.id) {
				return Reply{}, errRefused
			}
			return Reply{}, nil
		})
	}
	return Reply{Texts: texts}, err
}

// runStep runs one planned step, and adds what it has streamed to texts.
func (a *app) runStep(w workflow.Ctx, name string, s *step, texts map[string]string) (err error) {
	switch s.kind {
	case "call":
		_, err = workflow.Call(w, name, a.methodOfRun(w, s.effects[0]), idOf(s.effects[0].at), Arg{Effect: s.effects[0].id})
	case "step":
		var r Reply
		r, err = a.runJob(w, name, s.jobs[0])
		texts[name] = r.Was
	case "each":
		var all []Reply
		all, err = workflow.Each(w, name, s.jobs, 2, func(w workflow.Ctx, j *job) (Reply, error) { return a.runJob(w, "item", j) })
		for n, r := range all {
			texts[fmt.Sprintf("%s/%d/item", name, n)] = r.Was
		}
	case "race":
		slow := workflow.Go(w, func(w workflow.Ctx) (Reply, error) {
			return a.runJob(w, name+" step", s.jobs[0], entity.Interruptible())
		})
		timer := workflow.Go(w, func(w workflow.Ctx) (Reply, error) { return Reply{}, workflow.Sleep(w, name+" timer", s.delay) })
		winner := workflow.Race(w, name, slow, timer)
		_, err = []*workflow.Future[Reply]{slow, timer}[winner].Get(w)
	case "child":
		_, err = workflow.Child(w, name, a.flow, s.flow.id, RunInput{Flow: s.flow.id})
	case "sweep":
		_, err = workflow.Sweep(w, name, a.storedAccounts, 2, func(ctx context.Context, id string) error {
			_, err := a.work(ctx, s.jobs[0], s.effects[numberOf(id)/2])
			return err
		}, a.optionsOf(s.jobs[0])...)
	default:
		err = workflow.Sleep(w, name, s.delay)
	}
	return err
}

// storedAccounts is the source of a sweep. It may fail before any of its items.
func (a *app) storedAccounts(ctx context.Context, after string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for id, err := range a.kinds[0].typ.IDs("a")(ctx, after) {
			err = errors.Join(err, a.misbehave(ctx, sweepSource))
			if !yield(id, err) || err != nil {
				return
			}
		}
	}
}

// methodOfRun chooses by the run's version and not by the program's, because a stored call must keep its method.
func (a *app) methodOfRun(w workflow.Ctx, of *effect) entity.Op[Account, Arg, Reply] {
	return a.kinds[of.at%2].do[variant{of.txn, of.v2 && w.Version() == 1}]
}

// runJob runs a job as a step with a compensation.
func (a *app) runJob(w workflow.Ctx, name string, j *job, more ...entity.Option) (Reply, error) {
	work := func(ctx context.Context) (Reply, error) {
		_ = a.misbehave(ctx, stepFunction) // it can only panic
		return a.work(ctx, j, j.effect)
	}
	r, err := workflow.Step(w, name, work, a.optionsOf(j, more...)...)
	if err == nil && j.effect != nil {
		a.undoOnFailure(w, name, []*effect{j.effect})
	}
	return r, err
}

func (a *app) undoOnFailure(w workflow.Ctx, name string, effects []*effect) {
	w.OnFailure("undo "+name, func(w workflow.Ctx) error {
		for _, x := range effects {
			if _, err := workflow.Call(w, "undo "+x.id, a.kinds[x.at%2].do[variant{}], idOf(x.at), Arg{Effect: x.id + "~", Mark: true}); err != nil {
				return err
			}
		}
		return nil
	})
}

// collect calls the effect of each signal. It continues after two, and ends when none comes.
func (a *app) collect(w workflow.Ctx, _ int) (none entity.None, _ error) {
	for i := range 2 {
		id, err := a.signal.Wait(w, fmt.Sprint("wait", i), time.Second)
		if errors.Is(err, workflow.ErrTimeout) {
			return none, nil
		}
		if err == nil {
			_, err = workflow.Call(w, fmt.Sprint("call", i), a.methodOfRun(w, a.effects[id]), idOf(a.effects[id].at), Arg{Effect: id})
		}
		if err != nil {
			return none, err
		}
	}
	return none, workflow.Continue(w, 0)
}

// tick is the scheduled workflow. It logs its due time in an account of its own.
func (a *app) tick(w workflow.Ctx, due time.Time) (Reply, error) {
	return workflow.Call(w, "tick", a.kinds[0].do[variant{}], tickAccount, Arg{Effect: due.Format(time.RFC3339Nano), Mark: true})
}
