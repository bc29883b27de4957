package troupetest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
)

// Options configure [Explore].
type Options struct {
	Seeds  int    // default 50
	Nodes  int    // default 3
	Config Option // may be nil; it must leave Store and Transport alone

	// ExhaustAttempts adds a fault to every second seed: each attempt of one step or task has its effect and then
	// times out, and the work is given up after at most three attempts. The scenario must allow for that failure.
	// It spares compensations, SQL steps, the items of sweeps, and work that is retried for ever.
	ExhaustAttempts bool
}

const (
	repeats       = 10 // of a seed that has failed
	triesToReduce = 3  // before a fault counts as needed
)

// Explore runs a scenario on a simulated cluster, first without faults and then with those of each seed: crashes, leaves,
// partitions, passivation, repeated requests, and a slow or failing store. Each run has new nodes, an empty memory store and
// virtual time, so do not call Explore inside [synctest.Test]. setup runs on every node that starts.
//
// A panic of the application fails a run, and so does a rejected send or timer. At the first failure
// Explore prints the seed and its timeline at once. It then fails t with a timeline that is reduced to the faults that matter.
// A seed does not fix the order of goroutines, so Explore also reports how often it fails again.
// The environment variable TROUPE_SEED selects one seed.
//
// The scenario should report through its [Sim], not through t, and create its fakes again before it first uses the Sim.
func Explore[A any](t *testing.T, o Options, setup func(*troupe.Node) (A, error), scenario func(*Sim[A])) {
	t.Helper()
	e := explorer{t: t, options: o, setup: untyped(setup), scenario: func(r *run) { scenario(&Sim[A]{r.verdict, r}) }}
	if report := e.explore(); report != "" {
		t.Error(report)
	}
}

type setupFunc = func(*troupe.Node) (any, error)

func untyped[A any](setup func(*troupe.Node) (A, error)) setupFunc {
	return func(n *troupe.Node) (any, error) { return setup(n) }
}

// A Sim is one run of a scenario. Its methods are safe for concurrent use. The nodes start at its first use.
type Sim[A any] struct {
	// TB fails only this run, so that it can be repeated and reduced. What it logs becomes a part of the timeline.
	testing.TB
	run *run
}

// Do calls f on some node, with an idempotency key in its context. As a client would, it repeats f under that key until the
// outcome is known, and sometimes after that. It returns nil or a final error, such as a rejection.
// After 5 minutes of temporary errors it fails the run.
// Different calls to one entity need different keys, so give each its own Do.
func (s *Sim[A]) Do(f func(ctx context.Context, app A) error) error {
	return s.run.do(func(ctx context.Context, app any) error {
		typed, _ := app.(A) // a nil interface
		return f(ctx, typed)
	})
}

// Deploy replaces the nodes one at a time with ones that use another setup. Deploy the first again to roll back.
// Call it in a goroutine to have requests during the deployment.
func (s *Sim[A]) Deploy(setup func(*troupe.Node) (A, error)) { s.run.cluster().deploy(untyped(setup)) }

// FastForward lets d pass as [time.Sleep] does, but at almost no cost while the cluster is idle. It stops all nodes,
// and starts them again before each reminder, sleep, timeout or scheduled run is due, and for a concurrent [Sim.Do].
// As in any restart, timers and the state of in-memory entities are lost.
func (s *Sim[A]) FastForward(d time.Duration) { fastForward(s.run.cluster(), d) }

// Settle ends the faults, and waits until no message is due and no task or workflow is running or retrying. It does not wait for
// reminders, sleeps or signals; use [Sim.FastForward]. A dead letter, or work that is left after 5 minutes, fails and ends the run.
func (s *Sim[A]) Settle() { s.run.settle() }

type explorer struct {
	t        *testing.T
	early    io.Writer // gets a failure before it is reduced, because a timeout would lose the log of t; nil means standard output
	options  Options
	setup    setupFunc
	scenario func(*run)
}

// explore returns the report of a failure, or "".
func (e explorer) explore() string {
	first, last, tries := 1, cmp.Or(e.options.Seeds, 50), 1
	if text := os.Getenv("TROUPE_SEED"); text != "" {
		seed, err := strconv.Atoi(text)
		if err != nil || seed < 0 {
			return fmt.Sprintf("troupetest: TROUPE_SEED is %q, not a number from 0", text)
		}
		first, last, tries = seed, seed, repeats
	}
	if e.options.Seeds < 0 || e.options.Nodes < 0 {
		return "troupetest: Seeds and Nodes must not be negative"
	}
	calm := e.run(0, nil)
	if calm.verdict.Failed() {
		return e.report(calm)
	}
	for seed := first; seed <= last; seed++ {
		if testing.Verbose() { // in case it never ends
			e.t.Log("seed", seed)
		}
		faults := plan(seed, calm.extent)
		if e.options.ExhaustAttempts {
			faults = append(faults, planExhaustion(seed, calm.extent)...)
		}
		if failed := e.firstFailure(seed, faults, tries); failed != nil {
			return e.report(failed)
		}
	}
	return ""
}

func (e explorer) run(seed int, faults []fault) (r *run) {
	failedBefore := e.t.Failed()
	defer func() {
		if p := recover(); p != nil && r == nil {
			panic(p)
		} else if p != nil {
			r.failAfterwards(fmt.Sprint("a goroutine has not ended with its context: ", p))
		}
	}()
	synctest.Test(e.t, func(t *testing.T) {
		r = newRun(t, e, seed, faults)
		r.perform()
	})
	if e.t.Failed() && !failedBefore {
		r.failAfterwards("the scenario has failed the test itself; report through its Sim to have the faults reduced")
	}
	return r
}

func (e explorer) firstFailure(seed int, faults []fault, tries int) *run {
	for range tries {
		if r := e.run(seed, faults); r.verdict.Failed() {
			return r
		}
	}
	return nil
}

func (e explorer) report(failed *run) string {
	seed, all, text := failed.seed, failed.faults, ""
	if !e.t.Failed() {
		fmt.Fprintln(cmp.Or[io.Writer](e.early, os.Stdout), e.describe(failed, ", and its faults are now being reduced"))
		again := 0
		for range repeats {
			if e.run(seed, all).verdict.Failed() {
				again++
			}
		}
		for i := range slices.Backward(all) {
			failed = cmp.Or(e.firstFailure(seed, slices.Delete(slices.Clone(failed.faults), i, i+1), triesToReduce), failed)
		}
		text = fmt.Sprintf(" in %d of %d repeats, and needs %d of its %d faults", again, repeats, len(failed.faults), len(all))
	}
	return e.describe(failed, text)
}

func (e explorer) describe(failed *run, details string) string {
	name := strings.NewReplacer("/", "$/^", "'", `'\''`).Replace(regexp.QuoteMeta(e.t.Name()))
	return fmt.Sprintf("seed %d fails%s\nrepeat it with: TROUPE_SEED=%[1]d go test -run '^%[3]s$'\n%s", failed.seed, details, name, failed.timeline.summary()+failed.postscript)
}
