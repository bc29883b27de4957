//go:build full || acceptance

package swarm

import (
	"context"
	"database/sql"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	episodeLength = 4 * time.Second // requests and faults begin within this time
	keyTTL        = time.Hour       // also the time of Expire and Retention
	longDelay     = 2 * time.Hour   // of a message that outlasts its key
)

var (
	shopFeatures = strings.Fields(`payments orders people stock coupons ticker`)
	shopOptions  = strings.Fields(`ring cipher callOnly readModel promptRetries badReleases renames`)
	shopEvents   = strings.Fields(`deployments pauses restores atStep`)
	shopFaults   = strings.Fields(`crash crashAtWrite crashAll leave partition oneWay reset outage nodeOutage failover lostReply lostRequest lateWrite slowStore`)
)

func TestLifetime(t *testing.T) {
	force := forced(t, slices.Concat(shopFeatures, shopOptions, shopEvents, shopFaults))
	runSeeds(t, func(t *testing.T, seed uint64) (*simulation, func()) {
		l := newLifetime(t, seed, force)
		return l.simulation, l.run
	})
}

// A lifetime simulates days of a shop as a series of episodes. Each has requests, faults and perhaps a deployment or a
// pause, and ends with all checks.
type lifetime struct {
	*simulation
	t         *testing.T
	dir       string
	clients   sync.WaitGroup
	outsider  atomic.Pointer[shop] // on the call-only node; nil while there is none
	calm      atomic.Bool          // the episode has no fault so far, and plans none
	readModel *sql.DB
	backup    *backup
	restored  bool        // and the read model has not been rebuilt since
	postponed atomic.Bool // nodes start without the read model's projection

	// The simulation's mutex guards these.
	releases []shopRelease // by version
	orders   []*order
	bank     bank
	rang     map[string]time.Time // when each alarm last did
	ticks    map[string]ticker    // by ID
	expected
}

// expected is what the store must hold. It goes back with a restore.
type expected struct {
	payments   []*payment
	people     [3]person
	stock      [2]struct{ least, most int }
	coupons    [2]time.Time // when each was issued
	indexBuilt bool
}

type backup struct {
	store *store.Memory
	expected
}

// An action is what a client or an operator does. Its own source of randomness keeps it independent of others.
type action func(*lifetime, *rand.Rand)

var actions = map[string][]action{
	"payments": {(*lifetime).pay, (*lifetime).pay, (*lifetime).pay, (*lifetime).repeatPayments, (*lifetime).retryPromptly},
	"orders":   {(*lifetime).placeOrder, (*lifetime).placeOrder, (*lifetime).repairOrder, (*lifetime).repairOrder, (*lifetime).cancelOrder},
	"people":   {(*lifetime).changePerson},
	"stock":    {(*lifetime).addStock, (*lifetime).addStock, (*lifetime).correctStock},
	"coupons":  {(*lifetime).issueCoupon},
	"ticker":   {(*lifetime).sendTicks},
}

func newLifetime(t *testing.T, seed uint64, force map[string]bool) *lifetime {
	p := &plan{seed: seed, stopsAll: true, on: map[string]bool{}, random: rand.New(rand.NewPCG(seed, 4))}
	choose := func(names []string, percent int) {
		for _, name := range names {
			p.on[name] = p.random.IntN(100) < percent
		}
	}
	choose(shopFeatures, pick(p.random, 5, 20))
	p.on[pick(p.random, "payments", "payments", "orders", "orders", "people", "stock")] = true
	choose(shopOptions, 50)
	choose(shopEvents, 70)
	choose(shopFaults, pick(p.random, 0, 10, 30))
	p.on["ring"], p.on["restores"], p.on["callOnly"] = p.oneIn(4), p.oneIn(4), p.oneIn(4) || p.on["ticker"]
	maps.Copy(p.on, force)
	p.nodes, p.shards = 3, pick(p.random, 2, 3, 3)
	l := &lifetime{simulation: newSimulation(p), t: t, dir: t.TempDir(), bank: newBank(), rang: map[string]time.Time{}, ticks: map[string]ticker{}}
	l.program = l.joinShop
	l.answerWithin += downingMargin // the checks begin sooner after the faults
	l.releases = []shopRelease{l.firstRelease()}
	l.release.Store(0)
	return l
}

// run plays the episodes. Call it in a bubble.
func (l *lifetime) run() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	l.ctx = ctx
	if l.on["payments"] && l.on["readModel"] {
		l.readModel = openSQL(l.t, `CREATE TABLE sales (id text)`)
	}
	if err := l.startCluster(); err != nil {
		l.failf("start: %v", err)
		return
	}
	defer l.shutDown(stop)
	defer l.stopOutsider()
	l.startOutsider()
	l.setAlarms()
	if l.on["people"] {
		l.indexedNames(l.cluster.App(0).shop) // so that the first deployment already meets a built index
	}
	for range pick(l.random, 2, 3, 3, 4) {
		l.playEpisode()
		if !l.passesChecks() {
			return
		}
	}
	l.finish()
}

func (l *lifetime) fork() *rand.Rand { return rand.New(rand.NewPCG(l.seed, l.random.Uint64())) }

// startClients starts up to n actions for each feature, at random times.
func (l *lifetime) startClients(n int, within time.Duration) {
	for _, feature := range l.enabled(shopFeatures) {
		for range n - l.random.IntN(n/2) {
			act, at, random := pick(l.random, actions[feature]...), l.upTo(within), l.fork()
			l.clients.Go(func() {
				time.Sleep(at)
				act(l, random)
			})
		}
	}
}

func (l *lifetime) playEpisode() {
	var faults sync.WaitGroup
	deploys := l.on["deployments"] && !l.oneIn(3)
	if deploys {
		l.publish(l.nextRelease())
	}
	stopWatching := l.watchIndex()
	if deploys && l.oneIn(2) {
		first, count := l.random.IntN(l.nodes), pick(l.random, 1, l.nodes, l.nodes)
		faults.Go(func() { l.replaceNodes(first, count) })
	} else if deploys {
		l.pause(0, nil)
	}
	planned := l.nextFaults()
	l.calm.Store(len(planned) == 0)
	l.startClients(8, episodeLength)
	for _, s := range planned {
		faults.Go(func() {
			time.Sleep(s.at)
			end := time.Now().Add(s.lasts)
			l.inject(s, end)
			time.Sleep(time.Until(end))
		})
	}
	if l.indexBuilt && len(planned) == 0 {
		faults.Go(l.keepSearching)
	}
	time.Sleep(episodeLength)
	faults.Wait()
	stopWatching()
	switch {
	case l.on["restores"] && !l.oneIn(4):
		l.interrupt(5*time.Minute, l.backUpOrRestore)
		l.resumeReadModel()
	case l.on["pauses"] && l.oneIn(4):
		l.interrupt(pick(l.random, 20*time.Minute, 70*time.Minute, 3*time.Hour, 26*time.Hour), nil)
	}
}

func (l *lifetime) nextFaults() (all []fault) {
	add := func(kind string, lasts time.Duration) {
		all = append(all, fault{l.upTo(episodeLength), lasts, kind, l.random.IntN(l.nodes), l.random.IntN(1000)})
	}
	if l.on[atStep] && !l.oneIn(4) {
		add(atStep, 0)
	}
	kinds := l.enabled(shopFaults)
	for range min(len(kinds), l.random.IntN(3)) {
		add(pick(l.random, kinds...), l.upTo(pick(l.random, time.Second, 4*time.Second, 12*time.Second)))
		if l.oneIn(5) {
			all[len(all)-1].lasts += pick(l.random, outlastsDowning, outlastsDowning, outlastsAttempts)
		}
		if last := all[len(all)-1]; last.kind == "outage" { // it ends later for one node
			last.kind, last.lasts = "nodeOutage", 2*last.lasts
			all = append(all, last)
		}
	}
	return all
}

// finish removes every cause of trouble, and has the operator repair what is left. No work may remain then.
func (l *lifetime) finish() {
	if !slices.ContainsFunc(slices.Concat(l.messages(), l.deadLetters()), func(m driver.Message) bool { return m.Type != "alarm" }) {
		return
	}
	last := l.releases[len(l.releases)-1]
	last.bug, last.coupons = "", true
	l.publish(last)
	l.locked(func() {
		for _, o := range l.orders {
			o.mended = true
		}
	})
	if slices.ContainsFunc(l.deadLetters(), func(m driver.Message) bool { return m.Type == "wallet" }) {
		// Customers pay again as soon as the fix is deployed. The operator retries their dead letters only after the keys' lifetime.
		l.pause(0, nil)
		for range 3 {
			l.repeatPayments(l.fork())
		}
		l.clients.Wait()
	}
	l.pause(longDelay+time.Minute, nil)
	for round := 0; l.passesChecks(); round++ {
		left := l.openWork(time.Time{})
		if len(left) == 0 {
			return
		}
		if round == 4 {
			l.failf("stuck: after all repairs: %+v; %s", left, l.waits())
			return
		}
		l.retryDeadLetters(l.fork())
		l.discardLateRepeats()
		for _, o := range l.orders {
			if slices.ContainsFunc(left, func(w openWork) bool { return w.id == o.id }) {
				l.restartOrder(l.fork(), o, "")
			}
		}
	}
}
