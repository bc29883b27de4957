package actor_test

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/actor/actortest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// withProcessors runs a test in a bubble, which reports a lost wake-up as a deadlock. Go changes GOMAXPROCS when a
// container's CPU limit does, so some systems start with another number than they run with.
func withProcessors(t *testing.T, test func(*testing.T, *actor.System)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, processors := range [][2]int{{1, 1}, {2, 2}, {16, 16}, {1, 8}, {16, 1}} {
		t.Run(fmt.Sprint(processors), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				runtime.GOMAXPROCS(processors[0])
				sys := actortest.NewSystem(t, actor.Config{})
				runtime.GOMAXPROCS(processors[1])
				test(t, sys)
			})
		})
	}
}

// Each behavior queues the next actor on its own processor, and then blocks until the last has run.
func TestBlockedBehaviorsStrandNoActor(t *testing.T) {
	withProcessors(t, func(t *testing.T, sys *actor.System) {
		chain := make([]actor.Ref[any], 100)
		for i := range chain {
			chain[i] = actortest.Spawn(t, sys, "", on(func(c ctx, m any) error {
				if i == 0 {
					close(m.(chan struct{}))
					return nil
				}
				err := chain[i-1].Tell(c, m)
				<-m.(chan struct{})
				return err
			}))
		}
		for range 10 {
			done := make(chan struct{})
			actortest.Tell[any](t, chain[len(chain)-1], done)
			<-done
		}
		synctest.Wait()
		if n := actor.Workers(sys); n > 32 {
			t.Errorf("%d workers remain, want at most 32", n)
		}
	})
}

func TestSpinningBehaviorStrandsNoActor(t *testing.T) {
	withProcessors(t, func(t *testing.T, sys *actor.System) {
		var ran atomic.Bool
		other := actortest.Spawn(t, sys, "", on(func(ctx, any) error {
			ran.Store(true)
			return nil
		}))
		spinner := actortest.Spawn(t, sys, "", on(func(c ctx, m any) error {
			err := other.Tell(c, 0)
			for waiting := err == nil; waiting; {
				waiting = !ran.Load()
			}
			return m.(question).reply.Send(c, "")
		}))
		if _, err := actor.Ask(t.Context(), spinner, question{}); err != nil || !ran.Load() {
			t.Errorf("error %v; the other actor has run: %v", err, ran.Load())
		}
	})
}

// Short bursts from several senders keep meeting workers that are about to park.
func TestNoWakeUpIsLost(t *testing.T) {
	tier.Need(t, tier.Full)
	withProcessors(t, func(t *testing.T, sys *actor.System) {
		refs := make([]actor.Ref[any], 4)
		for i := range refs {
			refs[i] = actortest.Spawn(t, sys, "", on(func(c ctx, m any) error { return m.(question).reply.Send(c, "") }))
		}
		for range 3000 {
			var burst sync.WaitGroup
			for _, ref := range refs {
				burst.Go(func() {
					if _, err := actor.Ask(t.Context(), ref, question{}); err != nil {
						t.Error(err)
					}
				})
			}
			burst.Wait()
		}
	})
}

// Actors that never run out of messages, alone or in pairs, outnumber the processors.
func TestBusyActorsStarveNoOther(t *testing.T) {
	for partner := range 2 {
		withProcessors(t, func(t *testing.T, sys *actor.System) {
			var stop atomic.Bool
			defer stop.Store(true)
			refs := make([]actor.Ref[any], 40)
			for i := range refs {
				refs[i] = actortest.Spawn(t, sys, "", on(func(c ctx, m any) error {
					if q, asked := m.(question); asked {
						return q.reply.Send(c, "")
					}
					if stop.Load() {
						return nil
					}
					return refs[i^partner].Tell(c, m)
				}))
			}
			for _, ref := range refs[2:] {
				actortest.Tell[any](t, ref, 0)
			}
			for _, ref := range refs[:4] { // two idle, and two busy
				if _, err := actor.Ask(t.Context(), ref, question{}); err != nil {
					t.Error(err)
				}
			}
		})
	}
}
