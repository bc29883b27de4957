package actor_test

import (
	"context"
	"log/slog"
	"runtime"
	"slices"
	"testing"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// Evict races with the runner. Each message must be handled, evicted or left over, once and in order.
func TestEvictSplitsTheMessagesWithTheRunner(t *testing.T) {
	sys := actor.NewSystem(actor.Config{})
	defer func() { _ = sys.Stop(context.Background()) }()
	const messages = 200
	for round := range 2000 {
		var handled, evicted, left []int
		ended := make(chan struct{})
		cell, err := actor.NewCell(sys, actor.CellConfig[int]{
			Start: func(*actor.Ctx[int]) (actor.Behavior[int], error) {
				return func(_ *actor.Ctx[int], n int) error {
					handled = append(handled, n)
					if n%16 == 0 {
						runtime.Gosched()
					}
					return nil
				}, nil
			},
			Ended: func(all []actor.Leftover[int], _ actor.StopReason, _ error) {
				for _, l := range all {
					left = append(left, l.Message)
				}
				close(ended)
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		for n := range messages {
			_ = cell.Deliver(t.Context(), "", n) // the check below notices a loss
		}
		for range round % 12 {
			runtime.Gosched()
		}
		if round%2 == 0 {
			cell.Stop()
		}
		taken, _ := extension.Open(sys).View(cell).Evict()
		for _, m := range taken {
			evicted = append(evicted, m.Value.(int))
		}
		cell.Stop()
		<-ended
		if all := slices.Concat(handled, evicted, left); len(all) != messages || !slices.IsSorted(all) || len(slices.Compact(all)) != messages {
			t.Fatalf("handled %v, evicted %v, left %v", handled, evicted, left)
		}
	}
}

type everySeventh struct{}

func (everySeventh) Needed(n int) bool { return n%7 == 0 }
func (everySeventh) Final(int) bool    { return false }

// Each message is handled, evicted or left over exactly once, also with a stash, a Loop or a curtailed drain.
func TestEvictWithAStashALoopAndACurtailedDrain(t *testing.T) {
	sys := actor.NewSystem(actor.Config{Log: slog.New(slog.DiscardHandler)})
	defer func() { _ = sys.Stop(context.Background()) }()
	for round := range 4000 {
		var handled, evicted, left []int
		ended, seen := make(chan struct{}), map[int]bool{}
		step := func(c *actor.Ctx[int], n int) error {
			if n%5 == 0 {
				runtime.Gosched()
			}
			if round&2 != 0 && n%10 < 3 && !seen[n] {
				seen[n] = true
				return c.Stash()
			}
			handled = append(handled, n)
			c.Unstash()
			return nil
		}
		start := func(*actor.Ctx[int]) (actor.Behavior[int], error) { return step, nil }
		if round&1 != 0 {
			start = actor.Loop(func(in *actor.Inbox[int]) error {
				for {
					n, err := in.Next(context.Background())
					if err != nil {
						return err
					}
					_ = step(in.Ctx, n)
				}
			})
		}
		cell, err := actor.NewCell(sys, actor.CellConfig[int]{Start: start, Ended: func(all []actor.Leftover[int], _ actor.StopReason, _ error) {
			for _, l := range all {
				left = append(left, l.Message)
			}
			close(ended)
		}})
		if err != nil {
			t.Fatal(err)
		}
		for n := range 150 {
			_ = cell.Deliver(t.Context(), "", n)
		}
		if round&4 != 0 {
			cell.Drain()
			cell.Curtail(everySeventh{})
		}
		for range round % 37 {
			runtime.Gosched()
		}
		cell.Stop()
		taken, _ := extension.Open(sys).View(cell).Evict()
		for _, m := range taken {
			evicted = append(evicted, m.Value.(int))
		}
		<-ended
		all := slices.Concat(handled, evicted, left)
		isOvertaken := round&2 == 0 && !slices.IsSorted(all) // a stash changes the order on purpose
		slices.Sort(all)
		if len(all) != 150 || len(slices.Compact(all)) != 150 || isOvertaken {
			t.Errorf("mode %d: handled %d, evicted %v, left %v", round&7, len(handled), evicted[:min(3, len(evicted))], left)
		}
	}
}
