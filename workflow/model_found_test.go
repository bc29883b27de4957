//go:build full || acceptance

package workflow_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// These are the smallest cases of what TestAgainstModel checks with few of its seeds.

func TestCompensationsOfBranchesKeepTheirOrderInAReplay(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		book := func(w workflow.Ctx, minutes int) (int, error) {
			name := (time.Duration(minutes) * time.Minute).String()
			err := workflow.Sleep(w, "book "+name, time.Duration(minutes)*time.Minute)
			l.undo(w, name)
			return 0, err
		}
		l.start(func(w workflow.Ctx) (string, error) {
			beside := workflow.Go(w, func(w workflow.Ctx) (int, error) { return book(w, 2) })
			_, _ = workflow.Each(w, "each", []int{4, 1, 5}, 2, book)
			_, _ = beside.Get(w)
			_ = workflow.Sleep(w, "later", time.Hour)
			return "", errDeclined
		})
		time.Sleep(2 * time.Hour)
		l.expect(workflow.Failed, "5m0s 4m0s 2m0s 1m0s")
	})
}

func TestCancelDuringFinallyReachesTheNextTurnAlsoInAReplay(t *testing.T) {
	for _, pause := range []time.Duration{time.Second / 2, time.Hour} { // only the second suspends the run
		inLab(t, func(t *testing.T, l *lab) {
			l.deploy(func(w workflow.Ctx) (string, error) {
				if _, err := ping.Wait(w, "work", entity.Forever); err != nil {
					return "", err
				}
				l.undo(w, "undo")
				w.Finally("unlock", func(w workflow.Ctx) error { return workflow.Sleep(w, "pause", pause) })
				return "", workflow.Continue(w, none)
			})
			check(l.Start(t.Context(), "a", none))
			l.signal(1)
			l.signal(2)
			time.Sleep(pause / 2)
			check(l.Cancel(t.Context(), "a"))
			time.Sleep(pause)
			run := l.expect(workflow.Cancelled, "")
			equal(t, run.Continued, 1)
			equal(t, run.Untaken, 1)
		})
	}
}

func TestRunThatWasInAStepShowsThatItWaitsForNewerCode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, version := store.NewMemory(), 2
		c := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[int, int], error) {
			return workflow.New("w", func(w workflow.Ctx, _ int) (int, error) {
				return workflow.Step(w, "hang", func(ctx context.Context) (int, error) {
					<-ctx.Done()
					return 0, ctx.Err()
				})
			}, workflow.Version(version)).Join(n, entity.Sharding{Shards: 1})
		}, func(_ int, c *troupe.Config) { c.Store = db })
		check(c.App(0).Start(t.Context(), "a", 0))
		time.Sleep(time.Second)
		c.Kill(0)
		version = 1
		check(c.Restart(0))
		time.Sleep(time.Minute)
		contains(t, ok(c.App(0).Status(t.Context(), "a")).Error, "it has version 2")
	})
}

func TestAwaitingALoserDoesNotLoseAnOuterRace(t *testing.T) {
	review := func(w workflow.Ctx) (string, error) {
		sleeping := func(w workflow.Ctx, name string, d time.Duration) *workflow.Future[int] {
			return workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, workflow.Sleep(w, name, d) })
		}
		inner := workflow.Go(w, func(w workflow.Ctx) (int, error) {
			loser := sleeping(w, "loser", 24*time.Hour)
			workflow.Race(w, "inner", sleeping(w, "winner", time.Hour), loser)
			return loser.Get(w)
		})
		return []string{"inner", "timer"}[workflow.Race(w, "outer", inner, sleeping(w, "timer", 2*time.Hour))], nil
	}
	inLab(t, func(t *testing.T, l *lab) {
		l.start(review, workflow.Version(1))
		l.deploy(review) // so that it executes late
		time.Sleep(3 * time.Hour)
		l.deploy(review, workflow.Version(1))
		equal(t, l.result(), "inner<nil>")
	})
}
