package swarm

import (
	"context"
	"database/sql"
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/troupetest"
)

// A simulation is a cluster, its database, its clients and all that they have seen.
type simulation struct {
	*plan
	program      func(*app, *troupe.Node) error
	trap         atomic.Pointer[stepTrap]
	commitTrap   atomic.Pointer[commitTrap]
	bookings     *sql.DB     // of SQL steps
	mended       atomic.Bool // the planned causes of dead letters and stalls are gone
	jobsBegun    atomic.Int64
	answerWithin time.Duration // for a request to a recovered cluster
	db           *faulty.Database
	cluster      *troupetest.Cluster[*app]
	ctx          context.Context
	began        time.Time
	release      atomic.Int64 // the version with which nodes start
	rolling      atomic.Bool  // a rollout is in progress
	clock        atomic.Int64 // logical; orders requests
	active       atomic.Int64 // entities whose cleanup has not run
	evicted      atomic.Int64 // when a member was last evicted, in Unix nanoseconds
	disowned     atomic.Bool  // a node has ended because no other had learned of its admission
	background   sync.WaitGroup

	mu             sync.Mutex
	faultRandom    *rand.Rand
	starting       []*process
	until          map[string]time.Time // of faults
	partitions     map[fault][]int      // one side of each that has not ended
	callbackFaults []callbackFault
	counts         map[string]int
	notes          map[string]string
	problems       []string
	leadUp         string // the events before the first problem
	events         []event
	history
	journal
}

func newSimulation(p *plan) *simulation {
	sim := &simulation{
		plan: p, answerWithin: 10 * time.Second, program: (*app).join, db: faulty.New(p.seed), began: time.Now(),
		faultRandom: rand.New(rand.NewPCG(p.seed, 2)), starting: make([]*process, p.nodes), partitions: map[fault][]int{},
		until: map[string]time.Time{}, counts: map[string]int{}, notes: map[string]string{}, history: newHistory(), journal: newJournal(),
	}
	sim.db.Persists = p.on["lateWrite"]
	sim.db.Count = func(what string) {
		progress.Add(1)
		sim.count(what)
	}
	sim.release.Store(2)
	if p.on["deploy"] {
		sim.release.Store(int64(1 + p.seed%2))
	}
	return sim
}

// run carries out the plan and checks the result. Call it in a bubble.
func (sim *simulation) run() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	sim.ctx, sim.db.Observer = ctx, sim
	if err := sim.startCluster(); err != nil {
		sim.failf("start: %v", err)
		return
	}
	defer sim.shutDown(stop)
	sim.createAccounts()
	sim.began = time.Now()

	var clients sync.WaitGroup
	for _, o := range sim.ops {
		sim.logf("PLAN %v", o)
		clients.Go(func() {
			time.Sleep(o.at)
			sim.perform(o, &clients)
		})
	}
	for _, s := range sim.sequences {
		clients.Go(func() { sim.runSequence(s, &clients) })
	}
	for i := range sim.trips {
		clients.Go(func() { sim.runTrip(i, &clients) })
	}
	for i := range sim.nodes {
		clients.Go(func() { sim.pingBeacons(i) })
	}
	sim.background.Go(sim.monitor)
	sim.injectAll()
	if !sim.awaitRecovery() {
		sim.failf("cluster: it has not recovered: %s", sim.why())
		return
	}
	sim.logf("RECOVERED")
	sim.locked(func() { sim.recovered = time.Now() })

	var finished atomic.Bool
	sim.background.Go(func() {
		clients.Wait()
		finished.Store(true)
	})
	if !sim.await(settleTimeout, 250*time.Millisecond, finished.Load) {
		sim.failf("client: still waiting: %v; %s", sim.waiting(), sim.why())
		return
	}
	sim.verify()
}

func (sim *simulation) locked(f func()) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	f()
}

func (sim *simulation) count(what string) { sim.locked(func() { sim.counts[what]++ }) }

func (sim *simulation) note(key, text string) { sim.locked(func() { sim.notes[key] = text }) }

// firstTime reports whether it is called with the key for the first time.
func (sim *simulation) firstTime(key string) (first bool) {
	sim.locked(func() { first, sim.notes["tried "+key] = sim.notes["tried "+key] == "", "yes" })
	return first
}

// failf records a problem. Its text begins with its kind and a colon.
func (sim *simulation) failf(format string, args ...any) {
	text := fmt.Sprintf(format, args...) + fmt.Sprintf(" [%v]", time.Since(sim.began).Round(time.Millisecond))
	sim.logf("PROBLEM %s", text)
	sim.locked(func() {
		if len(sim.problems) == 0 { // the test's own log would be lost in a timeout
			sim.leadUp = shortHistory(sim.events, text)
			fmt.Printf("seed %d fails: %s\n%s", sim.seed, text, sim.leadUp)
		}
		sim.problems = append(sim.problems, text)
	})
}

func (sim *simulation) failed() (failed bool) {
	sim.locked(func() { failed = len(sim.problems) > 0 })
	return failed
}

// await polls done, and reports whether it became true in time.
func (sim *simulation) await(within, every time.Duration, done func() bool) bool {
	for end := time.Now().Add(within); !done(); time.Sleep(every) {
		if time.Now().After(end) || sim.ctx.Err() != nil {
			return false
		}
	}
	return true
}

func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}

func collect[T any](values iter.Seq2[T, error]) (all []T, _ error) {
	for v, err := range values {
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	return all, nil
}
