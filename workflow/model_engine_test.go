//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// An engineBranch implements [modelRuntime] with package workflow.
type engineBranch struct {
	*modelWorld
	w     workflow.Ctx
	begun int // the minute in which the function was called
}

func (b engineBranch) on(w workflow.Ctx) engineBranch { return engineBranch{b.modelWorld, w, b.begun} }

func (b engineBranch) version() int { return b.w.Version() }

func (b engineBranch) life(in modelInput, op int) modelLife {
	return b.script.lifeAt(b.begun, b.w.ID(), in, op)
}

func (b engineBranch) top(_ modelOp, _ int, f func() (string, error)) (string, error) { return f() }

func (b engineBranch) step(name, key string, s modelStep) error {
	attempts := s.quick + s.slow
	if !s.exhausted {
		attempts++
	}
	options := []entity.Option{entity.Attempts(attempts), entity.Backoff(time.Millisecond, time.Millisecond), entity.Timeout(24 * time.Hour)}
	if s.interruptible {
		options = append(options, entity.Interruptible())
	}
	if s.limited {
		options = append(options, modelLimit.For(b.w.ID()))
	}
	_, err := workflow.Step(b.w, name, func(ctx context.Context) (int, error) { return 0, b.serve(ctx, key, s) }, options...)
	return err
}

// serve is the outside service. It answers in the minute of the script, also if a crash has the attempt repeated.
func (m *modelWorld) serve(ctx context.Context, key string, s modelStep) error {
	m.checkKey(key, entity.TaskKey(ctx))
	if s.writes {
		if err := words.Write(ctx, key); err != nil {
			return err
		}
	}
	attempts := m.script.attempts[key]
	i := slices.IndexFunc(attempts, func(a *modelAttempt) bool { return a.end > m.minute() })
	m.note(fmt.Sprint(key, " attempt ", i+1), "began")
	switch {
	case i < 0:
		return entity.Error("the model has no such attempt")
	case entity.TaskAttempt(ctx) <= s.quick:
		return errors.New(strings.Repeat("busy ", 60))
	}
	a := attempts[i]
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(m.until(a.end)):
	}
	if a.retry != 0 {
		return entity.RetryAfter(m.until(a.retry), a.err)
	}
	return a.err
}

// duration is long for a timer that the model has never started.
func (b engineBranch) duration(key string) time.Duration {
	if minutes, ok := b.script.durations[key]; ok {
		return time.Duration(minutes) * time.Minute
	}
	return 24 * time.Hour
}

func (b engineBranch) sleep(name, key string) error {
	return workflow.Sleep(b.w, name, b.duration(key))
}

func (b engineBranch) wait(name, key string, signal int, timeout bool) (int, error) {
	if timeout {
		return b.signals[signal].Wait(b.w, name, b.duration(key))
	}
	return b.signals[signal].Wait(b.w, name, entity.Forever)
}

func (b engineBranch) call(name, key string) (int, error) {
	return workflow.Call(b.w, name, Reserve, key, 1)
}

func (b engineBranch) child(name, id string, in modelInput) (string, error) {
	return workflow.Child(b.w, name, b.children, id, in)
}

func (b engineBranch) detach(name, key string, in modelInput) error {
	return workflow.Detach(b.w, name, b.children, key, in)
}

func (b engineBranch) burst(name string) (err error) {
	for i := 0; i < 80 && err == nil; i++ {
		err = workflow.Sleep(b.w, fmt.Sprint(name, "#", i), time.Millisecond)
	}
	return err
}

func (b engineBranch) bug(key string) {
	if fixed, ok := b.script.fixed[key]; !ok || b.minute() < fixed {
		panic("a bug")
	}
}

func (b engineBranch) fork(f modelBody) any {
	return workflow.Go(b.w, func(w workflow.Ctx) (string, error) { return f(b.on(w)) })
}

func (b engineBranch) get(future any) (string, error) {
	return future.(*workflow.Future[string]).Get(b.w)
}

func (b engineBranch) first(name string, race bool, futures []any) int {
	var branches []workflow.Branch
	for _, f := range futures {
		branches = append(branches, f.(workflow.Branch))
	}
	if race {
		return workflow.Race(b.w, name, branches...)
	}
	return workflow.Select(b.w, name, branches...)
}

func (b engineBranch) each(name string, count, limit int, f func(modelRuntime, int) (string, error)) ([]string, error) {
	items := make([]int, count)
	for i := range items {
		items[i] = i
	}
	return workflow.Each(b.w, name, items, limit, func(w workflow.Ctx, i int) (string, error) { return f(b.on(w), i) })
}

func (b engineBranch) undo(name string, always bool, f func(modelRuntime) error) {
	register := b.w.OnFailure
	if always {
		register = b.w.Finally
	}
	register(name, func(w workflow.Ctx) error { return f(b.on(w)) })
}
