package actor_test

import (
	"context"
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
