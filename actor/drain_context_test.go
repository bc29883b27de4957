package actor_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// needsNothing is a Triage that skips every message.
type needsNothing struct{}

func (needsNothing) Needed(any) bool { return false }
func (needsNothing) Final(any) bool  { return false }

// lingerer returns a managed cell that fails at each message, and its incarnations. A background
// function keeps it from finishing a drain.
func lingerer(t *testing.T) (*actor.Cell[any], <-chan ctx) {
	sys := actor.NewSystem(actor.Config{})
	t.Cleanup(func() { _ = sys.Stop(context.Background()) }) // The test has made its checks.
	lives := make(chan ctx, 2)
	cell, _ := managed(t, sys, func(c ctx) (behavior, error) {
		c.Background(func() error {
			<-c.Done()
			return nil
		})
		lives <- c
		return func(ctx, any) error { return errors.New("failure") }, nil
	}, actor.Restart(1))
	return cell, lives
}

func TestUntilDrainEndsBeforeTheActorsContext(t *testing.T) {
	for name, drain := range map[string]func(*actor.Cell[any]){
		"Drain":   (*actor.Cell[any]).Drain,
		"Curtail": func(c *actor.Cell[any]) { c.Curtail(needsNothing{}) },
	} {
		for _, askedBefore := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cell, lives := lingerer(t)
					c := <-lives
					if askedBefore && (c.UntilDrain().Err() != nil || extension.CurrentCell(c.UntilDrain()) != cell) {
						t.Fatal("before the drain, the context has ended or lacks the actor's values")
					}
					get := c.UntilDrain
					if askedBefore {
						early := c.UntilDrain()
						get = func() context.Context { return early }
					}
					drain(cell)
					synctest.Wait()
					if get().Err() == nil || c.Err() != nil {
						t.Errorf("UntilDrain has the error %v and the actor %v; want only the first to have ended", get().Err(), c.Err())
					}
				})
			})
		}
	}
}

func TestUntilDrainBelongsToOneIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cell, lives := lingerer(t)
		old := <-lives
		first := old.UntilDrain()
		deliver(t, cell, "fail")
		second := (<-lives).UntilDrain()
		if first.Err() == nil || old.UntilDrain().Err() == nil || second.Err() != nil {
			t.Fatalf("after a restart, the old context has the error %v and the new one %v", first.Err(), second.Err())
		}
		cell.DrainWith("last")
		if second.Err() == nil {
			t.Error("the drain has not ended the new context")
		}
	})
}
