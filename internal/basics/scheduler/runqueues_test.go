package scheduler

import (
	"math/rand/v2"
	"testing"
)

func queuesFor(processors int) *runQueues {
	r := new(runQueues)
	r.init(processors)
	return r
}

// Wherever tasks are queued and workers run, no task has more than two turns while another waits.
func TestRunQueuesAreFair(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		processors := 1 + random.IntN(16)
		withWorker := 1 + random.IntN(processors)
		r, passed := queuesFor(processors), map[*Task]map[*Task]int{}
		push := func(home int, c *Task) {
			r.push(home, c, false)
			passed[c] = map[*Task]int{}
		}
		for range 1 + random.IntN(30) {
			push(processors-1, new(Task))
		}
		for range 300 {
			home := random.IntN(withWorker)
			c := r.pop(home)
			if c == nil {
				t.Fatalf("seed %d: no task, though %d are queued", seed, len(passed))
			}
			for _, by := range passed {
				by[c]++
				if by[c] > 2 {
					t.Fatalf("seed %d: a task has had %d turns while another waits", seed, by[c])
				}
			}
			push([]int{home, processors - 1}[random.IntN(2)], c)
		}
	}
}

func TestWorkerPrefersItsOwnQueueAndThenSteals(t *testing.T) {
	r, own, other := queuesFor(4), new(Task), new(Task)
	r.push(0, other, false)
	r.push(2, own, false)
	for i, want := range []*Task{own, other, nil} {
		if got := r.pop(2); got != want {
			t.Errorf("turn %d: got %p, want %p", i, got, want)
		}
	}
}

func TestLockedQueueHoldsUpNoOther(t *testing.T) {
	r, held, later := queuesFor(2), new(Task), new(Task)
	r.push(0, held, false)
	r.tryLock(&r.all[0], r.all[0].state.Load())
	r.push(0, later, false)
	for i, want := range []*Task{later, nil} {
		if got := r.pop(0); got != want {
			t.Errorf("turn %d: got %p, want %p", i, got, want)
		}
	}
	r.all[0].unlock()
	if got := r.pop(1); got != held || !r.empty() {
		t.Errorf("after the unlock: got %p, want %p and nothing more", got, held)
	}
}
