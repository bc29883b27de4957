//go:build full || acceptance

package deploytest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// A guest is a type for callers. Its versions differ in their rights.
type guest[R any] struct {
	Name   string
	Rights R
}

func (g guest[R]) CallerName() string { return g.Name }

// The versions of a guest's rights.
type (
	readOnly struct{ ReadOnly bool }
	viewOnly struct{ ViewOnly bool }
	withPlan struct {
		ReadOnly bool
		Plan     string
	}
)

// A desk is a release whose work notes the rights of its caller. Its functions act as one guest.
type desk struct {
	call  func(id string) error
	store func() // leaves a message, a reminder, a task and a run, which read their caller later
	retry func() // resumes that run
	stop  func()
}

func deskOf[R any](s *site, d *diary, rights R) desk {
	note := func(ctx interface{ Value(any) any }, where string) int {
		g, _ := entity.Caller[guest[R]](ctx)
		d.note(fmt.Sprint(where, g.Rights))
		return 0
	}
	desks := entity.Stored[int]("desk")
	read := entity.Method(desks, "read", func(_ *int, c entity.Ctx, where string) (int, error) { return note(c, where), nil })
	done := entity.Method(desks, "done", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	task := entity.NewTask[int, int]("task")
	store := entity.Method(desks, "store", func(_ *int, c entity.Ctx, _ int) (int, error) {
		read.Remind(c, "reminder", deliver.After(dueIn), "reminder")
		entity.Start(c, task, 0, done)
		return 0, read.SendAt(c, desks, "other", time.Now().Add(dueIn), "message")
	})
	run := workflow.New("run", func(w workflow.Ctx, _ int) (int, error) {
		must(0, workflow.Sleep(w, "wait", dueIn))
		return note(w, "run"), nil
	})
	n := s.node()
	must(0, task.Join(n, func(ctx context.Context, _ int) (int, error) {
		if entity.TaskAttempt(ctx) == 1 {
			return 0, entity.RetryAfter(dueIn, errors.New("not yet"))
		}
		return note(ctx, "task"), nil
	}, fewShards))
	ctx := must(entity.Join(s.Context(), n, fewShards, desks, run))
	ctx = must(entity.WithCaller(ctx, guest[R]{"ann", rights}))
	time.Sleep(time.Minute)
	return desk{
		call: func(id string) error {
			_, err := read(ctx, desks, id, "call")
			return err
		},
		store: func() {
			must(store(ctx, desks, "a", 0))
			must(0, run.Start(ctx, "a", 0))
			time.Sleep(10 * time.Second)
		},
		retry: func() { must(0, run.From(ctx).Retry(ctx, "a")) },
		stop:  func() { must(0, n.Leave(s.Context())) },
	}
}

func (d *diary) wantStoredWork(t *testing.T, rights any) {
	t.Helper()
	if want := fmt.Sprintf("[message%[1]v reminder%[1]v run%[1]v task%[1]v]", rights); d.String() != want {
		t.Errorf("the work has read the rights %v, want %v", d, want)
	}
}

func TestStoredWorkWaitsIfAFieldOfItsCallerWasRenamed(t *testing.T) {
	atSite(t, func(s *site) {
		d := new(diary)
		first := deskOf(s, d, readOnly{true})
		first.store()
		first.stop()

		renamed := deskOf(s, d, viewOnly{})
		time.Sleep(dueIn)
		if d.String() != "[]" {
			s.Fatalf("the work has read the rights %v", d)
		}
		renamed.stop()

		type tagged struct {
			ViewOnly bool `cbor:"ReadOnly"`
		}
		deskOf(s, d, tagged{}).retry()
		time.Sleep(time.Hour)
		d.wantStoredWork(s.T, tagged{true})
	})
}

func TestACallFailsIfItsHostHasRenamedAFieldOfItsCaller(t *testing.T) {
	atSite(t, func(s *site) {
		d := new(diary)
		nodes := []desk{deskOf(s, d, readOnly{true}), deskOf(s, d, viewOnly{true})}
		for i, from := range nodes {
			refused := 0
			for id := range 16 {
				if err := from.call(fmt.Sprint(id)); errors.Is(err, entity.ErrTemporary) {
					wantText(s.T, err, []string{"ReadOnly", "ViewOnly"}[i], "cbor tag", "declare")
					refused++
				} else if err != nil {
					s.Error(err)
				}
			}
			if refused == 0 || refused == 16 {
				s.Errorf("%d of the 16 calls from node %d are refused, want those to the other node: %v", refused, i, d)
			}
		}
	})
}

func TestAFieldOfACallerCanBeAddedOrRemoved(t *testing.T) {
	type replaced struct {
		ReadOnly bool
		Seats    int
	}
	t.Run("added", func(t *testing.T) { wantRights(t, readOnly{true}, withPlan{ReadOnly: true}) })
	t.Run("removed", func(t *testing.T) { wantRights(t, withPlan{true, "pro"}, readOnly{true}) })
	t.Run("replaced once it is unset", func(t *testing.T) { wantRights(t, withPlan{ReadOnly: true}, replaced{ReadOnly: true}) })
}

// wantRights stores work in one release, and expects the next one to read its caller.
func wantRights[A, B any](t *testing.T, stored A, want B) {
	atSite(t, func(s *site) {
		d := new(diary)
		first := deskOf(s, d, stored)
		first.store()
		first.stop()
		deskOf(s, d, *new(B))
		time.Sleep(2 * dueIn)
		d.wantStoredWork(s.T, want)
	})
}

func TestEachFormOfARenameInACallerIsRefused(t *testing.T) {
	type (
		omitted struct {
			ViewOnly bool `json:",omitempty"`
		}
		keeping struct {
			wire.Unknown
			ViewOnly bool
		}
		plan  struct{ Plan string }
		outer struct {
			ReadOnly bool
			Account  plan
		}
		inner struct{ Account withPlan }
	)
	for name, err := range map[string]error{
		"to a field with omitempty": readRights[omitted](t, readOnly{true}),
		"beside wire.Unknown":       readRights[keeping](t, readOnly{true}),
		"in a list":                 readRights[[]viewOnly](t, []readOnly{{false}, {true}}),
		"into an inner struct":      readRights[inner](t, outer{ReadOnly: true}),
		"into an outer struct":      readRights[outer](t, inner{withPlan{ReadOnly: true}}),
	} {
		t.Run(name, func(t *testing.T) { wantText(t, err, "ReadOnly", "renamed") })
	}
}

// readRights calls a view that needs a caller with rights of type R.
func readRights[R, Sent any](t *testing.T, sent Sent) error {
	desks := entity.Stored[int]("desk")
	view := entity.CallerView(desks, "view", func(*int, guest[R], int) (int, error) { return 0, nil })
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	_, err := view(must(entity.WithCaller(t.Context(), guest[Sent]{"ann", sent})), must(desks.In(sandbox)), "a", 0)
	return err
}
