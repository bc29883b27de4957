package loadtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/shard"
)

var (
	seeds     = flag.Int("seeds", tier.Size(4, 40), "number of random workloads")
	firstSeed = flag.Int("first", 0, "first seed")
)

func seedCount() int {
	if testing.Short() {
		return min(*seeds, 8)
	}
	return *seeds
}

// TestRandomWorkload runs random workloads through leaves, joins, link resets and crashes. The
// seed decides the workload and the faults, but not the goroutine schedule.
func TestRandomWorkload(t *testing.T) {
	tier.Need(t, tier.Full)
	for seed := *firstSeed; seed < *firstSeed+seedCount(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				replicated := func(typ *shard.Type[job]) { typ.Replicated = seed%4 == 2 }
				r := &run{app: newApp(t, 4, seed%2 == 1, replicated), random: rand.New(rand.NewPCG(uint64(seed), 1))}
				r.play()
				r.check()
			})
		})
	}
}

type run struct {
	*app
	random  *rand.Rand
	work    sync.WaitGroup
	senders []*sender
	faulty  bool // a crash or link reset allows redelivery
}

// A sender sends one stream from one node and records what it was promised.
type sender struct {
	stream
	node        troupe.ID
	tells       []int // accepted
	must, never []int // by the outcomes of asks, and refused tells
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func (r *run) upTo(d time.Duration) time.Duration { return time.Duration(r.random.Int64N(int64(d))) }

func (r *run) play() {
	latency := pick(r.random, time.Millisecond, 5*time.Millisecond, 20*time.Millisecond)
	for i := range r.Size() {
		for j := range r.Size() {
			r.Network().Delay(r.Address(i), r.Address(j), r.upTo(latency))
		}
	}
	for range 1 + r.random.IntN(2) {
		for range 8 {
			r.startSender()
		}
		time.Sleep(r.upTo(2 * time.Second))
		r.disturb(latency)
	}
	r.work.Wait()
}

// disturb makes one node leave, perhaps with a fault during the handoff, and restarts what stopped.
func (r *run) disturb(latency time.Duration) {
	leaver, victim := r.random.IntN(r.Size()), r.random.IntN(r.Size())
	left := make(chan error, 1)
	go func() { left <- r.Leave(leaver) }()
	// The steps of a handoff are a few latencies apart, before and after the drain.
	after := pick(r.random, 0, 500*time.Millisecond, r.upTo(3*time.Second), r.upTo(20*time.Second)) + r.upTo(10*latency)
	fault := pick(r.random, "none", "none", "crash", "crash", "crash", "reset")
	r.t.Logf("%s node %d leaves; after %v: %s of node %d", time.Now().Format("04:05.000"), leaver, after, fault, victim)
	time.Sleep(after)
	switch {
	case fault == "crash" && r.Running(victim):
		r.faulty = true
		r.kill(victim)
	case fault == "reset":
		r.faulty = true
		r.Network().Reset(r.Address(leaver), r.Address(victim))
	}
	if err := <-left; err != nil && !r.faulty {
		r.t.Errorf("leave: %v", err)
	}
	for i := range r.Size() {
		if !r.Running(i) {
			if err := r.Restart(i); err != nil {
				r.t.Fatal(err)
			}
		}
	}
}

func (r *run) startSender() {
	from := r.random.IntN(r.Size())
	// Entities call only those with a higher number, so blocking calls form no cycle.
	rank := r.random.IntN(3)
	id := entityIn(r.random.IntN(shards), rank)
	s := &sender{stream: stream{fmt.Sprint("s", len(r.senders)), id}, node: r.Node(from).ID()}
	r.senders = append(r.senders, s)
	r.locked(func() { r.failStarts[id] = pick(r.random, 0, 0, 0, 1, 3) })

	takes := pick(r.random, 1, time.Millisecond, 100*time.Millisecond, 400*time.Millisecond, 4*time.Second)
	count := 1 + r.random.IntN(int(min(150, 50*time.Second/takes)))
	gap := pick(r.random, 1, 1, 20*time.Millisecond, 200*time.Millisecond)
	calls, asks := r.random.IntN(3) == 0, r.random.IntN(2) == 0
	var steps []func()
	ref := r.App(from).Ref(id)
	for n := range count {
		j := job{Sender: s.sender, N: n, Takes: r.upTo(takes)}
		for next := rank + 1; calls && next < 4 && r.random.IntN(2) == 0; next++ {
			j.Calls, j.Async = append(j.Calls, entityIn(r.random.IntN(shards), next)), r.random.IntN(2) == 0
		}
		if r.random.IntN(100) == 0 {
			j.Payload = make([]byte, pick(r.random, 5<<10, 100<<10, 1<<20))
		}
		pause, timeout := r.upTo(gap), time.Duration(0)
		if asks && r.random.IntN(5) == 0 {
			timeout = pick(r.random, 50*time.Millisecond, time.Second, 10*time.Second)
		}
		steps = append(steps, func() {
			time.Sleep(pause)
			s.send(r.t.Context(), ref, j, timeout)
		})
	}
	r.work.Go(func() {
		for _, step := range steps {
			step()
		}
	})
}

// send asks if there is a timeout, and tells otherwise.
func (s *sender) send(ctx context.Context, to actor.Ref[job], j job, timeout time.Duration) {
	if timeout == 0 {
		if to.Tell(ctx, j) == nil {
			s.tells = append(s.tells, j.N)
		} else {
			s.never = append(s.never, j.N)
		}
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := actor.Ask(ctx, to, j)
	switch failed, ok := errors.AsType[*actor.AskError](err); {
	case err == nil, ok && failed.Fate == actor.Handled:
		s.must = append(s.must, j.N)
	case ok && failed.SafeToRetry():
		s.never = append(s.never, j.N)
	}
}

func (r *run) missing(s *sender) []int {
	if r.crashed[s.node] {
		return nil
	}
	seen := r.seen(s.stream)
	return slices.DeleteFunc(slices.Concat(s.tells, s.must), func(n int) bool { return slices.Contains(seen, n) })
}

func (r *run) buffered() (n int) {
	for i := range r.Size() {
		n += r.App(i).Region().Waiting()
	}
	return n
}

func (r *run) check() {
	incomplete := func(s *sender) bool { return len(r.missing(s)) > 0 }
	for i := 0; i < 200 && (slices.ContainsFunc(r.senders, incomplete) || r.buffered() > 0); i++ {
		time.Sleep(time.Second)
	}
	if n := r.buffered(); n != 0 {
		r.t.Errorf("%d messages are still buffered", n)
		for i := range r.Size() * shards {
			if region := r.App(i / shards).Region(); region.Waiting() > 0 {
				r.t.Log(region.Why(r.t.Context(), entityIn(i%shards, 0)).Accounts[0].State, region.OverdueWaits())
			}
		}
	}
	for _, s := range r.senders {
		seen := r.seen(s.stream)
		var first []int
		for _, n := range seen {
			if !slices.Contains(first, n) {
				first = append(first, n)
			}
		}
		switch {
		case incomplete(s):
			r.t.Errorf("%v from %v: lost %v; handled %v", s.stream, s.node, r.missing(s), seen)
		case !slices.IsSorted(first):
			r.t.Errorf("%v from %v: out of order: %v", s.stream, s.node, seen)
		case !r.faulty && len(first) != len(seen):
			r.t.Errorf("%v from %v: repeated without a fault: %v", s.stream, s.node, seen)
		case slices.ContainsFunc(s.never, func(n int) bool { return slices.Contains(seen, n) }):
			r.t.Errorf("%v from %v: %v were reported as not handled; handled %v", s.stream, s.node, s.never, seen)
		}
	}
}
