//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

type member struct{ Name string }

func (m member) CallerName() string { return m.Name }

func as(t *testing.T, name string) context.Context {
	return ok(entity.WithCaller(t.Context(), member{name}))
}

func who(ctx interface{ Value(any) any }) string {
	m, _ := entity.Caller[member](ctx)
	return "<" + m.Name + ">"
}

var (
	witnesses = entity.Stored[string]("witness")
	// witness returns the callers of all its calls so far.
	witness = entity.Method(witnesses, "witness", func(seen *string, c entity.Ctx, _ entity.None) (string, error) {
		*seen += who(c)
		return *seen, nil
	})
	deputy = workflow.New("deputy", func(w workflow.Ctx, id string) (string, error) {
		seen, err := workflow.Call(w, "call", witness, id, none)
		return who(w) + seen, err
	})
)

// reportCallers returns the caller of each kind of step, before and after a signal.
func reportCallers(w workflow.Ctx) (string, error) {
	var seen []string
	var errs []error
	add := func(name string, err error) { seen, errs = append(seen, name), append(errs, err) }
	for _, round := range []string{"1", "2"} {
		add(who(w), nil)
		add(workflow.Step(w, "step"+round, func(ctx context.Context) (string, error) {
			if entity.TaskAttempt(ctx) == 1 {
				return "", errors.New("busy")
			}
			return who(ctx), nil
		}))
		add(workflow.Call(w, "call"+round, witness, w.ID()+"/call"+round, none))
		add(workflow.Go(w, func(w workflow.Ctx) (string, error) {
			return workflow.Call(w, "branch"+round, witness, w.ID()+"/branch"+round, none)
		}).Get(w))
		add(workflow.Child(w, "child"+round, deputy, w.ID()+"/child"+round, w.ID()+"/child"+round))
		errs = append(errs, workflow.Detach(w, "detach"+round, deputy, w.ID()+"/detached"+round, w.ID()+"/detached"+round))
		if round == "1" {
			_, err := pong.Wait(w, "pong", entity.Forever)
			errs = append(errs, err)
		}
	}
	return strings.Join(seen, ""), errors.Join(errs...)
}

// callerSite has the witnesses and the deputies too.
func callerSite(t *testing.T, f function) (s *site, deputies func() *workflow.Runs[string, string]) {
	s = newSite(t, 3, f)
	var last *workflow.Runs[string, string]
	s.extra.Store(new(func(n *troupe.Node) (err error) {
		_, joined := witnesses.Join(n, few)
		last, err = deputy.Join(n, few)
		return errors.Join(joined, err)
	}))
	s.redeploy()
	return s, func() *workflow.Runs[string, string] { return last }
}

func TestRunKeepsTheCallerOfItsStart(t *testing.T) {
	bubble(t, "over signals, repeated starts and crashes", func(t *testing.T) {
		s, deputies := callerSite(t, reportCallers)
		check(s.App(0).Start(as(t, "ann"), "ann", none))
		check(s.App(1).Start(t.Context(), "nobody", none))
		check(pong.SendOrStart(as(t, "bob"), s.App(2), "bob", none, 0))
		s.inMethod(func(c entity.Ctx, runs *workflow.Runs[entity.None, string]) error { return runs.Start(c, "cy", none) })
		ok(s.method(as(t, "cy"), s.App(0).senders, "sender", 0))
		time.Sleep(time.Minute)
		for i := range s.Size() {
			s.Kill(i)
			time.Sleep(5 * time.Second)
			check(s.Restart(i))
		}
		for id, name := range map[string]string{"ann": "<ann>", "nobody": "<>", "bob": "<bob>", "cy": "<cy>"} {
			check(s.App(0).Start(as(t, "eve"), id, none))
			if id != "bob" {
				check(pong.Send(as(t, "eve"), s.App(0), id, 0))
			}
			if got, want := s.result(id), strings.Repeat(name, 12)+"<nil>"; got != want {
				t.Errorf("run %s: got %s, want %s", id, got, want)
			}
			if got := ok(deputies().Result(t.Context(), id+"/detached2")); got != name+name {
				t.Errorf("the detached child of run %s: got %s", id, got)
			}
		}
	})
	bubble(t, "over Continue, a restart and a compensation", func(t *testing.T) {
		turns, undone := 0, ""
		s, _ := callerSite(t, func(w workflow.Ctx) (string, error) {
			turn := ok(workflow.Step(w, "turn", func(context.Context) (int, error) { turns++; return turns, nil }))
			if turn == 1 {
				return "", workflow.Continue(w, none)
			}
			w.Finally("undo", func(w workflow.Ctx) (err error) {
				undone, err = workflow.Call(w, "undo-call", witness, "undo", none)
				return err
			})
			return workflow.Call(w, "call", witness, fmt.Sprint(turn), none)
		})
		check(s.App(0).Start(as(t, "ann"), "r", none))
		first := s.result("r")
		ok(s.App(0).Restart(as(t, "operator"), "r", workflow.FromBeginning()))
		if second := s.result("r"); first != "<ann><nil>" || second != first || undone != "<ann><ann>" {
			t.Errorf("got %s, then %s, and the compensations %s", first, second, undone)
		}
		check(s.App(0).Delete(t.Context(), "r"))
		s.start("r")
		if got := s.result("r"); got != "<><nil>" {
			t.Errorf("a new run with the same ID: got %s", got)
		}
	})
	bubble(t, "in a sandbox and in its export", func(t *testing.T) {
		box := entity.NewStrictSandbox()
		defer box.Close()
		runs := ok(declare(func(w workflow.Ctx) (string, error) { return who(w), nil }).In(box))
		check(runs.Start(as(t, "ann"), "r", none))
		ok(runs.Result(t.Context(), "r"))
		ok(runs.Replay(t.Context(), "copy", ok(runs.Export(t.Context(), "r"))))
		if got := ok(runs.Result(t.Context(), "copy")); got != "<ann>" {
			t.Errorf("got %s", got)
		}
	})
}

// A rankedMember is a member with a field whose type changes between releases.
type rankedMember[T any] struct {
	Rank T
	Name string
}

func (m rankedMember[T]) CallerName() string { return m.Name }

func rankOf[T any](w workflow.Ctx) (string, error) {
	m, _ := entity.Caller[rankedMember[T]](w)
	return fmt.Sprint(m.Name, " ", m.Rank), nil
}

func TestARunWaitsForCodeThatCanDecodeItsCaller(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(rankOf[int])
		check(l.Start(ok(entity.WithCaller(t.Context(), rankedMember[string]{"admin", "ann"})), "b", none))
		time.Sleep(time.Minute)
		run := ok(l.Status(t.Context(), "b"))
		equal(t, run.Status, workflow.Stalled)
		contains(t, run.Error, "the caller cannot be decoded")
		l.deploy(rankOf[string])
		check(l.Retry(t.Context(), "b"))
		equal(t, ok(l.Result(t.Context(), "b")), "ann admin")
	})
}
