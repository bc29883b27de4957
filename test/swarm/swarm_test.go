package swarm

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/testing/replay/seed"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// Under test/replay, a process runs one seed. It always writes its log, since that changes the schedule.
var replaySeed, replayed = seed.Get()

var (
	seeds     = flag.Uint64("seeds", tier.Size[uint64](2, 6), "number of seeds")
	firstSeed = flag.Uint64("first", 0, "first seed")
	forceOn   = flag.String("on", "", "features and faults to turn on in every seed, separated by commas")
	forceOff  = flag.String("off", "", "features and faults to turn off in every seed, separated by commas")
	verbose   = flag.Bool("log", replayed, "print the plan, the requests, the faults and the nodes' logs")
)

// maxFailures is the number of failed seeds after which the rest are left out.
const maxFailures = 5

func TestSwarm(t *testing.T) {
	force := forced(t, slices.Concat(allFeatures, allFaults, []string{relayed, large, long, "slowLink"}))
	runSeeds(t, func(t *testing.T, seed uint64) (*simulation, func()) {
		sim := newSimulation(newPlan(seed, force))
		if sim.on["trips"] && sim.on["sql"] {
			sim.bookings = openSQL(t, `CREATE TABLE bookings (trip text, number integer)`)
		}
		return sim, sim.run
	})
}

// A change of the library's timeouts must not leave the long faults too short unnoticed.
func TestALongSplitEndsWithOneVerdict(t *testing.T) {
	force := map[string]bool{long: true}
	for _, name := range slices.Concat(allFeatures, allFaults) {
		force[name] = false
	}
	delete(force, "split")
	counts := map[string]int{}
	runSeed(t, 0, func(*testing.T, uint64) (*simulation, func()) {
		p := newPlan(0, force)
		p.options.downing, p.faults = nil, []fault{{kind: "split", lasts: outlastsDowning}}
		sim := newSimulation(p)
		return sim, sim.run
	}, counts)
	if counts["downing decisions"] != 1 || counts["nodes downed"] != 2 {
		t.Errorf("got %v, want one decision and two downed nodes", counts)
	}
}

// The trap of atStep reads frames, so a change of their format must not blind it unnoticed.
func TestTheStepTrapSeesEachStepOfAMove(t *testing.T) {
	const steps = 5 // the announcement, its acknowledgement, the handoff, the stop of the entities, and the new home
	force := map[string]bool{long: false, large: false, relayed: false}
	for _, name := range slices.Concat(allFeatures, allFaults) {
		force[name] = name == atStep
	}
	trap := &stepTrap{shardPorts: map[uint32]bool{}, seen: map[string]bool{}}
	runSeed(t, 0, func(*testing.T, uint64) (*simulation, func()) {
		p := newPlan(0, force)
		p.faults = nil
		sim := newSimulation(p)
		return sim, func() {
			time.AfterFunc(loadDuration/2, func() {
				trap.watchShards(sim.cluster.Node(1))
				sim.trap.Store(trap)
				within, end := sim.startProtocol("drain", fault{node: 1})
				time.Sleep(within)
				end()
			})
			sim.run()
		}
	}, map[string]int{})
	if len(trap.seen) < steps {
		t.Errorf("the trap has seen the kinds %v, want at least %d", trap.seen, steps)
	}
}

// A preparation returns the simulation of a seed, and the function that runs it.
type preparation func(t *testing.T, seed uint64) (_ *simulation, run func())

func runSeeds(t *testing.T, prepare preparation) {
	totals, failures := map[string]int{}, 0
	first, count := *firstSeed, *seeds
	if replayed {
		first, count = replaySeed, 1
	}
	for seed := first; seed < first+count && failures < maxFailures; seed++ {
		passed := t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runSeed(t, seed, prepare, totals) })
		if !passed {
			failures++
		}
	}
	t.Logf("totals: %v", totals)
}

// forced returns the features and faults that the flags turn on or off.
func forced(t *testing.T, known []string) map[string]bool {
	force := map[string]bool{}
	set := func(list string, on bool) {
		for name := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
			if !slices.Contains(known, name) {
				t.Fatalf("unknown feature or fault %q: use some of %v", name, known)
			}
			force[name] = on
		}
	}
	set(*forceOn, true)
	set(*forceOff, false)
	return force
}

// repeatCommand returns the command that runs a plan again with the ordinary runtime, whose schedules vary.
func repeatCommand(t *testing.T, seed uint64) string {
	test, _, _ := strings.Cut(t.Name(), "/")
	command := fmt.Sprintf("go test -tags full ./test/swarm -run %s -count 10 -failfast -seeds 1 -first %d", test, seed)
	if *forceOn != "" || *forceOff != "" {
		command += fmt.Sprintf(" -on %q -off %q", *forceOn, *forceOff)
	}
	return command
}

// runSeed runs a plan in virtual time, and adds its counts to totals.
func runSeed(t *testing.T, seed uint64, prepare preparation, totals map[string]int) {
	var p *plan
	defer func() {
		// A bubble panics if goroutines are left in it. After a reported failure, other seeds go on.
		if r := recover(); r != nil {
			t.Errorf("panic: %v", r)
		}
		if t.Failed() {
			t.Logf("plan: %v", p)
		}
		if t.Failed() && !replayed {
			t.Logf("repeat with: %s", repeatCommand(t, seed))
		}
	}()
	if !replayed { // a real timer would disturb the schedule, and test/replay has its own timeout
		stop := watchdog(repeatCommand(t, seed))
		defer stop()
	}
	synctest.Test(t, func(t *testing.T) {
		sim, run := prepare(t, seed)
		p = sim.plan
		run()
		synctest.Wait()
		sim.checkShutdown()
		for name, n := range sim.counts {
			totals[name] += n
		}
		if sim.failed() {
			t.Errorf("the first of %d problems: %s\n%s", len(sim.problems), sim.problems[0], sim.leadUp)
		}
	})
}

var progress atomic.Int64 // calls of stores

// watchdog ends the process if virtual time stands still. That happens when a goroutine waits for a
// mutex that another holds across a call of the store.
func watchdog(command string) (stop func()) {
	done := make(chan struct{})
	go func() {
		for last := int64(-1); progress.Load() != last; {
			last = progress.Load()
			select {
			case <-done:
				return
			case <-time.After(time.Minute):
			}
		}
		debug.SetTraceback("all")
		panic("virtual time stands still; look for sync.Mutex.Lock below, and repeat with: " + command)
	}()
	return func() { close(done) }
}
