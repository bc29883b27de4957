//go:build full || acceptance

package sagas

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

// All operators retry a stalled run.
//
//	retry  does nothing else
//	plain  calls Restart on a failed, cancelled or stalled run, without naming a step
//	wild   terminates, restarts from any step and cancels, whatever the run's status is
//
// An operator who is asked for the keys in doubt answers truthfully.
var operators = []string{"retry", "plain", "wild"}

// An operator is both the client and the operator of one order.
type operator struct {
	*order
	site *site
	r    *rand.Rand
}

func (o operator) do(what string, f func(context.Context, runs, string) error) error {
	err := o.site.insist(func(ctx context.Context, n node) error { return f(ctx, n.runsOf(o.order), o.id) })
	if what != "" {
		o.notef("%s: %.200v", what, err)
	}
	return err
}

func (o operator) live() {
	var beside sync.WaitGroup
	defer beside.Wait()
	at := func(d time.Duration) { time.Sleep(time.Until(o.began.Add(d))) }
	at(0)
	_ = o.do("", func(ctx context.Context, r runs, id string) error {
		return r.Start(ctx, id, input{Of: effect{Order: id}})
	})
	beside.Go(func() { at(o.signal); o.approve() })
	if o.cancel > 0 {
		beside.Go(func() { at(o.cancel); _ = o.do("cancel", cancelRun) })
	}
	for _, look := range o.looks {
		at(look)
		o.look()
	}
}

func (o operator) approve() {
	_ = o.do("", func(ctx context.Context, r runs, id string) error { return approved.Send(ctx, r, id, none{}) })
}

func (o operator) look() {
	var d workflow.Detail
	_ = o.do("", func(ctx context.Context, r runs, id string) (err error) { d, err = r.Inspect(ctx, id); return err })
	stopped := d.Status == workflow.Failed || d.Status == workflow.Cancelled || d.Status == workflow.Stalled
	if o.operator == "wild" {
		o.meddle(d)
	} else if o.operator == "plain" && stopped {
		o.restart("plainly")
	}
	if d.Status == workflow.Stalled {
		_ = o.do("retry", func(ctx context.Context, r runs, id string) error { return r.Retry(ctx, id) })
	}
}

func (o operator) meddle(d workflow.Detail) {
	if o.r.IntN(2) == 0 {
		_ = o.do("terminate", func(ctx context.Context, r runs, id string) error { return r.Terminate(ctx, id, "") })
		time.Sleep(pick(o.r, 0, sec, 10*sec))
	}
	if len(d.Steps) == 0 || o.r.IntN(3) == 0 {
		o.restart("from the beginning", workflow.FromBeginning())
	} else if o.r.IntN(3) > 0 {
		step := pick(o.r, d.Steps...).Name
		o.restart("from "+step, workflow.From(step))
	}
	o.restart("plainly")
	if o.r.IntN(4) == 0 {
		_ = o.do("cancel", cancelRun)
	}
}

func (o operator) restart(how string, options ...workflow.RestartOption) {
	var before workflow.Run
	_ = o.do("", func(ctx context.Context, r runs, id string) (err error) { before, err = r.Status(ctx, id); return err })
	hasCompensated, namesAStep := before.Status == workflow.Failed || before.Status == workflow.Cancelled, len(options) > 0
	send := func(ctx context.Context, r runs, id string) error {
		_, err := r.Restart(ctx, id, options...)
		return err
	}
	err := o.do("restart "+how, send)
	if err != nil && strings.Contains(err.Error(), "restart its run with NewKeys") {
		options = append(options, workflow.NewKeys(o.voidedSteps(options)...))
		err = o.do("restart with keys", send)
	}
	o.lastRestart = err
	o.repeatsVouched = o.repeatsVouched || err == nil && namesAStep && !hasCompensated
	if err != nil {
		o.refusals++
		return
	}
	o.restarts++
	o.approve()
}

// voidedSteps returns the steps in doubt that an OnFailure has voided.
func (o operator) voidedSteps(options []workflow.RestartOption) (names []string) {
	var steps []workflow.StepInfo
	_ = o.do("", func(ctx context.Context, r runs, id string) (err error) {
		steps, err = r.Restart(ctx, id, append(options, workflow.DryRun())...)
		return err
	})
	for _, s := range steps {
		if s.Key != "" && strings.Contains(s.Name, "guarded") {
			names = append(names, s.Name)
		}
	}
	return names
}

// restartIfPostponed follows the advice of a restart that was refused because a child was still undoing its steps.
// It reports whether it has done so. A run that stays terminated for any other reason is left to fail the test.
func (o operator) restartIfPostponed() bool {
	run, err := o.site.App(0).runsOf(o.order).Status(o.site.t.Context(), o.id)
	o.site.must(err)
	awaitedChild := o.lastRestart != nil && strings.Contains(o.lastRestart.Error(), "has not ended")
	if run.Status != workflow.Terminated || !awaitedChild {
		return false
	}
	o.restart("after the child's end")
	return true
}

func cancelRun(ctx context.Context, r runs, id string) error { return r.Cancel(ctx, id) }
