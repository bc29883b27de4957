//go:build full || acceptance

package shard_test

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

type numberedJob struct {
	N     int
	Takes time.Duration
}

var numberedJobs = wire.MustProtocol[any](wire.Message("job", numberedJob{}))

type jobEntities = *shard.Entities[any]

func lowestHost(n int) troupetest.Option {
	return func(i int, c *troupe.Config) {
		c.Log = slog.New(slog.DiscardHandler)
		if i < n {
			c.Roles = []string{"host"}
		}
	}
}

func handlingJobs(f func(*actor.Ctx[any], numberedJob)) actor.Start[any] {
	return func(*actor.Ctx[any]) (actor.Behavior[any], error) {
		return func(c *actor.Ctx[any], m any) error { f(c, m.(numberedJob)); return nil }, nil
	}
}

// All but one of a departed node's messages have been handled, so its custodians must have room again.
func TestCustodiansThatStandByFreeHandledMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var handled atomic.Int32
		start := handlingJobs(func(c *actor.Ctx[any], j numberedJob) {
			select {
			case <-time.After(j.Takes):
			case <-c.Done():
			}
			handled.Add(1)
		})
		c := troupetest.New(t, 5, func(n *troupe.Node) (jobEntities, error) {
			return shard.Join(n, shard.Type[any]{Name: "jobs", Protocol: numberedJobs, Role: "host", Buffer: 1000, Start: start})
		}, lowestHost(1))
		time.Sleep(10 * time.Second)
		_ = c.App(1).Ref("slow").Tell(t.Context(), numberedJob{Takes: time.Hour})
		for i := range 999 {
			j := numberedJob{N: i}
			if i < 100 {
				j.Takes = 40 * time.Second
			}
			if err := c.App(1).Ref(fmt.Sprint(i%100)).Tell(t.Context(), j); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Leave(1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Minute)
		if n := handled.Load(); n != 999 {
			t.Errorf("%d messages are handled, want 999", n)
		}
		for i := 2; i < 5; i++ {
			waiting, refused := c.App(i).Region().Waiting(), 0
			for range 20 {
				if c.App(i).Ref("fresh").Tell(t.Context(), numberedJob{Takes: time.Millisecond}) != nil {
					refused++
				}
			}
			if waiting > 1 || refused > 0 {
				t.Errorf("node %d has %d charged messages, and refuses %d of 20 tells", i, waiting, refused)
			}
		}
	})
}

// A crashed owner sends no final report, so a custodian waits for it no longer than a living sender does.
func TestACustodianResendsAsSoonAsTheOwnerHasCrashed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const departed, living = 2, 3
		var mu sync.Mutex
		latestRun := map[int]time.Time{} // by sender
		start := handlingJobs(func(c *actor.Ctx[any], j numberedJob) {
			mu.Lock()
			latestRun[j.N] = time.Now()
			mu.Unlock()
			<-c.Done()
		})
		db := store.NewMemory()
		c := troupetest.New(t, 5, func(n *troupe.Node) (jobEntities, error) {
			return shard.Join(n, shard.Type[any]{Name: "jobs", Shards: 1, Protocol: numberedJobs, Role: "host", Start: start})
		}, lowestHost(2), func(_ int, cfg *troupe.Config) { cfg.Store = db })
		time.Sleep(10 * time.Second)
		for _, sender := range []int{departed, living} {
			if err := c.App(sender).Ref(fmt.Sprint(sender)).Tell(t.Context(), numberedJob{N: sender}); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Leave(departed); err != nil {
			t.Fatal(err)
		}
		owner, _ := c.App(living).Region().Home("0")
		killed := time.Now()
		c.Kill(c.Index(owner))
		time.Sleep(time.Minute)
		mu.Lock()
		defer mu.Unlock()
		byCustodian, bySender := latestRun[departed].Sub(killed), latestRun[living].Sub(killed)
		if byCustodian <= 0 || bySender <= 0 || byCustodian > bySender+500*time.Millisecond {
			t.Errorf("the custodian has resent after %v, and the living sender after %v", byCustodian, bySender)
		}
	})
}

// The owner's leave times out on a handler, and the sender gets the final report through another node.
func TestAtMostOnceIsNotRepeatedAfterAFinalReport(t *testing.T) {
	for cutAt := 10 * time.Second; cutAt < 19*time.Second; cutAt += 3 * time.Second {
		t.Run(cutAt.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var begun atomic.Int32
				start := handlingJobs(func(_ *actor.Ctx[any], j numberedJob) {
					if j.N == 1 && begun.Add(1) == 1 {
						time.Sleep(j.Takes)
					}
				})
				c := troupetest.New(t, 5, func(n *troupe.Node) (jobEntities, error) {
					return shard.Join(n, shard.Type[any]{Name: "jobs", Shards: 1, Protocol: numberedJobs, Role: "host", Delivery: shard.AtMostOnce, Start: start})
				}, lowestHost(2))
				time.Sleep(10 * time.Second)
				_ = c.App(2).Ref("a").Tell(t.Context(), numberedJob{N: 1, Takes: time.Minute})
				time.Sleep(time.Second)
				home, _ := c.App(2).Region().Home("0")
				owner := c.Index(home)
				time.AfterFunc(cutAt, func() { c.Network().Cut(c.Address(owner), c.Address(2)) })
				err := c.Leave(owner)
				time.Sleep(3 * time.Minute)
				if n := begun.Load(); n != 1 {
					t.Errorf("the message was handled %d times; leave: %v", n, err != nil)
				}
			})
		})
	}
}

// The last custodian in the line gets its copies first, and asks the others before they have any.
func TestEachCustodianKeepsItsCopiesIfTheLastIsQuickest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := handlingJobs(func(c *actor.Ctx[any], _ numberedJob) { <-c.Done() })
		c := troupetest.New(t, 4, func(n *troupe.Node) (jobEntities, error) {
			return shard.Join(n, shard.Type[any]{Name: "jobs", Protocol: numberedJobs, Role: "host", Start: start})
		}, lowestHost(1))
		time.Sleep(10 * time.Second)
		c.Network().Delay(c.Address(1), c.Address(2), 20*time.Millisecond)
		c.Network().Delay(c.Address(1), c.Address(3), 20*time.Millisecond)
		if err := errors.Join(c.App(1).Ref("a").Tell(t.Context(), numberedJob{}), c.Leave(1)); err != nil {
			t.Fatal(err)
		}
		for _, i := range []int{0, 2, 3} {
			if n := c.App(i).Region().Waiting(); n != 1 {
				t.Errorf("node %d has %d copies, want 1", i, n)
			}
		}
	})
}

// A sender leaves with open messages. Its custodians and the owners then leave, crash or are cut off.
func TestCustodiansTakeOverFromEachOther(t *testing.T) {
	for seed := range 8 {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { takeOverCustody(t, uint64(seed)) }) })
	}
}

func takeOverCustody(t *testing.T, seed uint64) {
	const nodes, sender, entities, each = 9, 3, 6, 60
	rng := rand.New(rand.NewPCG(seed, 7))
	var mu sync.Mutex
	last, seen, dead := map[string]int{}, map[string]int{}, 0
	graceful := seed%3 == 0
	var story []string
	var problems []string
	start := handlingJobs(func(c *actor.Ctx[any], j numberedJob) {
		_, repeat, _ := shard.InHand(c)
		mu.Lock()
		key := fmt.Sprint(c.Name(), "/", j.N)
		switch {
		case seen[key] > 0 && !repeat:
			problems = append(problems, "unmarked repeat "+key)
		case seen[key] > 0 && graceful:
			problems = append(problems, "repeat without a crash "+key)
		case j.N > last[c.Name()]+1:
			problems = append(problems, fmt.Sprint(key, " after ", last[c.Name()]))
		}
		seen[key]++
		last[c.Name()] = max(last[c.Name()], j.N)
		mu.Unlock()
		time.Sleep(j.Takes)
	})
	db := store.NewMemory()
	var ring *shard.Ring
	if seed%4 == 3 {
		ring = &shard.Ring{}
	}
	c := troupetest.New(t, nodes, func(n *troupe.Node) (jobEntities, error) {
		return shard.Join(n, shard.Type[any]{Name: "jobs", Shards: 4, Ring: ring, Protocol: numberedJobs, Role: "host", Start: start})
	}, lowestHost(3), func(_ int, cfg *troupe.Config) {
		cfg.Store = db // without one, so many faults at once can stop the whole cluster
		cfg.DeadLetter = func(actor.DeadLetter) { mu.Lock(); dead++; mu.Unlock() }
	})
	time.Sleep(15 * time.Second)
	for n := 1; n <= each; n++ {
		for e := range entities {
			if err := c.App(sender).Ref(fmt.Sprint(e)).Tell(t.Context(), numberedJob{n, time.Second}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := c.Leave(sender); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	victims, crashes := []int{8, 7, 6, 5, 0, 1}, 0
	rng.Shuffle(len(victims), func(i, j int) { victims[i], victims[j] = victims[j], victims[i] })
	for _, v := range victims[:2+rng.IntN(4)] {
		time.Sleep([]time.Duration{0, 0, 300, 2000, 8000}[rng.IntN(5)] * time.Millisecond)
		what := rng.IntN(4)
		if graceful || crashes == 2 && what > 1 {
			what = 0
		}
		story = append(story, fmt.Sprint(time.Now().Format("04:05.0"), " ", []string{"leave", "leave", "kill", "cut"}[what], " ", v))
		switch what {
		case 0, 1:
			all.Go(func() {
				if err := c.Leave(v); err != nil {
					mu.Lock()
					story = append(story, fmt.Sprint("leave failed ", v))
					mu.Unlock()
				}
			})
		case 2:
			crashes++
			c.Kill(v)
		case 3:
			crashes++
			c.Partition(v)
			time.Sleep(time.Duration(1+rng.IntN(12)) * time.Second)
			c.Heal()
		}
	}
	all.Wait()
	time.Sleep(7 * time.Minute)
	mu.Lock()
	defer mu.Unlock()
	if len(seen) != entities*each {
		problems = append(problems, fmt.Sprint("handled ", len(seen), " of ", entities*each, ", dead letters ", dead))
	}
	var running []int
	for i := range nodes {
		if c.Running(i) {
			running = append(running, i)
			if w := c.App(i).Region().Waiting(); w > 0 {
				problems = append(problems, fmt.Sprint("node ", i, " keeps ", w))
			}
		}
	}
	if len(running) == 0 {
		t.Fatal("the whole cluster has stopped")
	}
	if len(problems) > 0 {
		t.Errorf("%d problems, %q ... %q\n%q running %v", len(problems), problems[:min(3, len(problems))], problems[len(problems)-1], story, running)
	}
}

type twoJobTypes struct{ jobs, other jobEntities }

// The acting custodian stops without a leave while its claim is on the way. One of its own handlers
// needs a moment to return, so its links stay open after Abandon.
func TestACustodianThatStopsDoesNotDeclareItsCustodyDone(t *testing.T) {
	for _, how := range []string{"Kill", "DownByOther"} {
		t.Run(how, func(t *testing.T) {
			lost := 0
			for phase := range 10 {
				synctest.Test(t, func(t *testing.T) {
					var mu sync.Mutex
					seen, dead := map[int]int{}, 0
					start := handlingJobs(func(_ *actor.Ctx[any], j numberedJob) {
						mu.Lock()
						seen[j.N]++
						mu.Unlock()
						time.Sleep(j.Takes)
					})
					busy := handlingJobs(func(c *actor.Ctx[any], _ numberedJob) { <-c.Done(); time.Sleep(200 * time.Millisecond) })
					db := store.NewMemory()
					c := troupetest.New(t, 6, func(n *troupe.Node) (a twoJobTypes, err error) {
						if a.jobs, err = shard.Join(n, shard.Type[any]{Name: "jobs", Shards: 1, Protocol: numberedJobs, Role: "host", Start: start}); err != nil {
							return a, err
						}
						a.other, err = shard.Join(n, shard.Type[any]{Name: "other", Protocol: numberedJobs, Role: "last", Start: busy})
						return a, err
					}, lowestHost(2), func(i int, cfg *troupe.Config) {
						cfg.Store = db
						cfg.DeadLetter = func(actor.DeadLetter) { mu.Lock(); dead++; mu.Unlock() }
						if i == 5 {
							cfg.Roles = []string{"last"}
						}
					})
					time.Sleep(15 * time.Second)
					c.Network().Delay(c.Address(0), c.Address(5), 25*time.Millisecond)
					c.Network().Delay(c.Address(1), c.Address(5), 25*time.Millisecond)
					_ = c.App(5).other.Ref("x").Tell(t.Context(), numberedJob{})
					const sent = 100
					for i := range sent {
						j := numberedJob{N: i, Takes: 2 * time.Second}
						if err := c.App(2).jobs.Ref("a").Tell(t.Context(), j); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(time.Second)
					home, _ := c.App(2).jobs.Region().Home("0")
					owner := c.Index(home)
					if err := c.Leave(2); err != nil {
						t.Fatal(err)
					}
					time.Sleep(2*time.Second + time.Duration(phase)*25*time.Millisecond)
					before := c.App(3).jobs.Region().Waiting()
					switch how {
					case "Kill":
						c.Node(5).Kill()
					case "DownByOther":
						_ = c.Node(0).Down(t.Context(), c.Address(5))
					}
					time.Sleep(time.Second)
					after := c.App(3).jobs.Region().Waiting()
					time.Sleep(30 * time.Second)
					if err := c.Leave(owner); err != nil { // the owner leaves gracefully
						t.Fatal(err)
					}
					time.Sleep(5 * time.Minute)
					mu.Lock()
					defer mu.Unlock()
					if len(seen) != sent {
						t.Logf("phase %d: handled %d of %d, dead letters %d, copies on a standby %d -> %d", phase, len(seen), sent, dead, before, after)
					}
					if len(seen) != sent {
						lost++
					}
				})
			}
			if lost > 0 {
				t.Errorf("messages were lost in %d of 10 phases", lost)
			}
		})
	}
}

// The shard moves, so the acting custodian sends the messages itself. All but one of them are then handled.
func TestCustodiansThatStandByFreeAdoptedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sent = 200
		var handled atomic.Int32
		start := handlingJobs(func(c *actor.Ctx[any], j numberedJob) {
			select {
			case <-time.After(j.Takes):
			case <-c.Done():
			}
			handled.Add(1)
		})
		c := troupetest.New(t, 6, func(n *troupe.Node) (jobEntities, error) {
			return shard.Join(n, shard.Type[any]{Name: "jobs", Shards: 1, Protocol: numberedJobs, Role: "host", Start: start})
		}, lowestHost(2))
		time.Sleep(10 * time.Second)
		for i := range sent {
			j := numberedJob{N: i, Takes: time.Second}
			if i == sent-1 {
				j.Takes = time.Hour
			}
			if err := c.App(2).Ref("a").Tell(t.Context(), j); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		owner, _ := c.App(2).Region().Home("0")
		if err := errors.Join(c.Leave(2), c.Leave(c.Index(owner))); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		if n := handled.Load(); n != sent-1 {
			t.Errorf("%d messages are handled, want %d", n, sent-1)
		}
		for i := 3; i < 6; i++ {
			if n := c.App(i).Region().Waiting(); n != 1 {
				t.Errorf("node %d has %d charged messages, want 1", i, n)
			}
		}
	})
}
