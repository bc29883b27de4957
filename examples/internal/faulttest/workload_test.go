//go:build acceptance && unix

package faulttest_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

var (
	firstSeed = flag.Int("seed", 1, "the first seed")
	seeds     = flag.Int("seeds", 1, "the number of seeds")
)

// An op is operation N of a client, which test/compat/testdata/workload performs. The kinds task, cancel,
// request and message go through the client's board. A call or a durable message goes straight to a
// ledger, and a run calls one.
type op struct {
	Client, Kind, Ledger string
	N                    int
	Calls, Step          int           // how many calls a run makes, and which one this ledger entry is
	Of                   int           // the task to cancel
	Takes                time.Duration // of a task or a step
	FailsOnce            bool          // likewise
	Refused              bool          // by the ledger, with the answer -1
}

type event struct {
	What     string
	N, Value int
}

// A workload is three processes and what their clients have done.
type workload struct {
	*faulttest.Cluster
	t       *testing.T
	stopped atomic.Bool

	mu      sync.Mutex
	answers map[op]int // of all operations
}

// workloadProgram returns the path of test/compat/testdata/workload, as built with "current" or "released".
func workloadProgram(t *testing.T, version string) string {
	dir := os.Getenv("WORKLOAD_PROGRAMS")
	if dir == "" {
		t.Fatal("WORKLOAD_PROGRAMS is not set: run `make process-workloads`")
	}
	return filepath.Join(dir, version, "workload")
}

// TestWorkloadAcrossReleases runs random operations while nodes are killed, and the cluster is upgraded and rolled back.
func TestWorkloadAcrossReleases(t *testing.T) {
	current, released := workloadProgram(t, "current"), workloadProgram(t, "released")
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			setup := faulttest.Setup{Store: postgrestest.New(t).URL(), Placement: []string{"coordinator", "ring"}[seed%2]}
			w := &workload{Cluster: faulttest.Start(t, released, setup), t: t, answers: map[op]int{}}
			w.Probes = []string{"/ledgers/0", "/ledgers/1", "/boards/0", "/boards/1"}
			w.Recovered("start")
			var clients sync.WaitGroup
			for i := range 8 {
				clients.Go(func() { w.client(fmt.Sprint(i), rand.New(rand.NewPCG(uint64(seed), uint64(1+i)))) })
			}
			w.faults(rand.New(rand.NewPCG(uint64(seed), 0)), current, released)
			w.stopped.Store(true)
			clients.Wait()
			w.Eventually(w.nothingIsLeft)
			if !t.Failed() {
				w.audit()
			}
		})
	}
}

func pick[T any](random *rand.Rand, from ...T) T { return from[random.IntN(len(from))] }

// faults upgrades the cluster, restarts two nodes in turn, and then kills all nodes at once and leaves their
// work to the release.
func (w *workload) faults(random *rand.Rand, current, released string) {
	pause := func() { time.Sleep(time.Duration(1000+random.IntN(2000)) * time.Millisecond) }
	signal := func() syscall.Signal { return pick(random, syscall.SIGKILL, syscall.SIGTERM) }
	pause()
	w.FullStop(current, signal())
	for range 2 {
		pause()
		w.Restart(signal(), random.IntN(3))
	}
	pause()
	w.FullStop(released, syscall.SIGKILL)
	time.Sleep(2 * time.Second)
}

// client performs one operation at a time, and repeats some of them later.
func (w *workload) client(name string, random *rand.Rand) {
	var done []op
	lastTask := -1
	for n := 0; !w.stopped.Load() && !w.t.Failed(); n++ {
		o := op{
			Client: name, N: n, Of: lastTask, Calls: 1,
			Kind:      pick(random, "task", "task", "task", "cancel", "request", "message", "durable", "call", "run", "run"),
			Ledger:    pick(random, "0", "1", "2", "own-"+name, "own-"+name, fmt.Sprint("cold-", name, "-", n)),
			Takes:     pick[time.Duration](random, 0, 0, 0, 5, 50, 300, 990, 2000) * time.Millisecond,
			FailsOnce: random.IntN(5) == 0,
			Refused:   random.IntN(10) == 0,
		}
		switch o.Kind {
		case "task":
			lastTask = n
		case "run":
			o.Calls += random.IntN(3)
		case "message", "durable":
			o.Refused = false // nobody would get the answer
		}
		done = append(done, o)
		w.perform(o)
		if random.IntN(3) == 0 {
			w.perform(pick(random, o, pick(random, done...)))
		}
		time.Sleep(time.Duration(random.IntN(100)) * time.Millisecond)
	}
}

func request[T any](w *workload, path, body string) T {
	var answer struct{ Value T }
	w.Request(path, "", body, &answer)
	return answer.Value
}

func (w *workload) perform(o op) {
	body, _ := json.Marshal(o) // cannot fail
	answer := request[int](w, "/perform", string(body))
	w.mu.Lock()
	defer w.mu.Unlock()
	if first, repeated := w.answers[o]; repeated && first != answer {
		w.t.Errorf("%+v was answered with %d and then %d", o, first, answer)
	}
	w.answers[o] = answer
}

func (w *workload) nothingIsLeft() error {
	if left := request[[]string](w, "/left", ""); len(left) > 0 {
		return fmt.Errorf("left without traffic: %q", left)
	}
	return nil
}

func (w *workload) audit() {
	ledgers, boards, counts := map[string][]op{}, map[string][]event{}, map[string]int{}
	for o := range w.answers {
		if _, read := ledgers[o.Ledger]; !read {
			ledgers[o.Ledger] = request[[]op](w, "/ledgers/"+o.Ledger, "")
			w.checkOrder(ledgers[o.Ledger])
		}
		if _, read := boards[o.Client]; !read {
			boards[o.Client] = request[[]event](w, "/boards/"+o.Client, "")
		}
	}
	for o, answer := range w.answers {
		counts[o.Kind]++
		switch o.Kind {
		case "task":
			end := w.endOf(o, boards[o.Client])
			counts["task "+end.What]++
			counts["local attempt"] += end.Value
			if end.Value < 0 {
				w.t.Errorf("%+v has failed", o)
			}
		case "request":
			w.checkApplied(o, ledgers[o.Ledger], []int{w.endOf(o, boards[o.Client]).Value})
		case "call":
			w.checkApplied(o, ledgers[o.Ledger], []int{answer})
		case "run":
			counts["call of a run"] += o.Calls
			w.checkApplied(o, ledgers[o.Ledger], request[[]int](w, fmt.Sprint("/runs/", o.Client, "-", o.N), ""))
		case "message", "durable":
			if at := positions(o, ledgers[o.Ledger]); len(at) != 1 {
				w.t.Errorf("%+v was applied at %v", o, at)
			}
		}
	}
	w.t.Logf("%d operations: %v", len(w.answers), counts)
	if counts["local attempt"] == 0 || counts["task cancelled"] == 0 {
		w.t.Error("want tasks that ran on their caller's node, and cancelled ones")
	}
}

// endOf checks that a task or request has started once, and then has either one result or was cancelled.
func (w *workload) endOf(o op, board []event) event {
	own := slices.DeleteFunc(slices.Clone(board), func(e event) bool { return e.N != o.N })
	if len(own) != 2 || own[0].What != "started" || own[1].What == "started" {
		w.t.Errorf("%+v has the events %v", o, own)
		return event{}
	}
	return own[1]
}

// positions returns those of an operation's entries, counting from 1.
func positions(o op, ledger []op) (at []int) {
	for i, entry := range ledger {
		if entry.Client == o.Client && entry.N == o.N {
			at = append(at, i+1)
		}
	}
	return at
}

// checkApplied checks that each call of an operation has one entry, whose position was its answer.
func (w *workload) checkApplied(o op, ledger []op, answers []int) {
	at := positions(o, ledger)
	ok := len(at) == o.Calls && slices.Equal(at, answers)
	if o.Refused {
		ok = len(at) == 0 && slices.Equal(answers, slices.Repeat([]int{-1}, o.Calls))
	}
	if !ok {
		w.t.Errorf("%+v was applied at %v and answered with %v", o, at, answers)
	}
}

// checkOrder checks that no operation has overtaken an earlier one of its client. A direct call may
// overtake stored messages, and anything may overtake a run.
func (w *workload) checkOrder(ledger []op) {
	for i, late := range ledger {
		for _, early := range ledger[:i] {
			allowed := late.Kind == "run" || early.Kind == "call" && late.Kind != "call"
			if early.Client == late.Client && early.N > late.N && !allowed {
				w.t.Errorf("%+v has overtaken %+v", early, late)
			}
		}
	}
}
