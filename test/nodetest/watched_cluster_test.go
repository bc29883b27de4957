//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// A layout says how the nodes of a watched cluster are linked, and how they place their entities.
type layout struct {
	noStore, unfenced, ring, relay bool
}

func (l layout) String() string {
	switch {
	case l.noStore:
		return "no store"
	case l.relay && l.ring:
		return "ring with links through the database"
	case l.relay:
		return "links through the database"
	case l.ring:
		return "ring"
	case l.unfenced:
		return "without fast failover"
	default:
		return "coordinator"
	}
}

var storeLayouts = []layout{{unfenced: true}, {}, {ring: true}}

// A watchedCluster runs a singleton and an entity type on every node. It fails the test if, within one data center,
// two instances of the singleton can act at once, or an entity answers after its successor has answered.
type watchedCluster struct {
	*world
	layout layout
	db     *leaseDatabase
	work   sync.WaitGroup

	mu          sync.Mutex
	hosts       map[*troupe.Node]*watchedHost
	instances   []*troupe.Node // the nodes on which the singleton runs
	activations int
	newest      map[string]int // the latest activation of each entity
	overlapped  bool
	lastServed  time.Time     // when an instance of the singleton could last act
	longestGap  time.Duration // without such an instance
}

type watchedHost struct {
	store *hostStore // nil for a node that was started elsewhere
	call  func(ctx context.Context, id string) (host string, err error)
}

func inWatchedCluster(t *testing.T, name string, l layout, test func(*watchedCluster)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		inWorld(t, func(_ *testing.T, w *world) { test(w.watch(l)) })
	})
}

func (w *world) watch(l layout) *watchedCluster {
	c := &watchedCluster{world: w, layout: l, db: newLeaseDatabase(), hosts: map[*troupe.Node]*watchedHost{}, newest: map[string]int{}}
	w.t.Cleanup(c.work.Wait)
	c.work.Go(func() {
		for wake.Sleep(w.t.Context(), 50*time.Millisecond) {
			c.checkSingleton()
		}
	})
	return c
}

// add starts a node, and does not wait for it to join.
func (c *watchedCluster) add(name string, options ...option) *troupe.Node {
	s := &hostStore{Faulty: storetest.NewFaulty(c.db), relay: c.db}
	n := c.startWith(name, func(cfg *troupe.Config) {
		if c.layout.noStore {
			cfg.Seeds = c.seeds
		} else {
			cfg.Store = s
		}
		cfg.NoFastFailover = c.layout.unfenced
		if c.layout.relay {
			cfg.Transport = transport.Relay{Store: s}
		}
		withAll(options...)(cfg)
	})
	c.serve(n, s)
	return n
}

// addIdle starts a node that hosts nothing, which keeps a large cluster cheap.
func (c *watchedCluster) addIdle(name string) *troupe.Node {
	s := &hostStore{Faulty: storetest.NewFaulty(c.db)}
	n := c.startWith(name, withStore(s))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hosts[n] = &watchedHost{store: s}
	return n
}

// form starts the nodes n1, n2 and so on, of which n1 is the oldest, and waits until their entities answer.
func (c *watchedCluster) form(size int, options ...option) (nodes []*troupe.Node) {
	c.t.Helper()
	for i := range size {
		nodes = append(nodes, c.add(fmt.Sprint("n", i+1), options...))
		if i == 0 && !c.layout.noStore {
			c.wantOneCluster(time.Minute, nodes)
		}
	}
	c.settle(nodes)
	return nodes
}

// settle waits until the nodes form one cluster whose entities answer.
func (c *watchedCluster) settle(nodes []*troupe.Node) {
	c.t.Helper()
	c.wantOneCluster(time.Minute, nodes)
	time.Sleep(12 * time.Second) // The coordinator rebalances every 10 s.
	c.callAll(nodes[0], time.Minute)
}

var watchedProtocol = wire.MustProtocol[countInstances](wire.Request("count", countInstances{}))

const watchedEntities = 40

// serve joins the singleton and the entity type, and keeps calling entities from the node.
func (c *watchedCluster) serve(n *troupe.Node, s *hostStore) {
	sharding := entity.Sharding{Shards: 10}
	if c.layout.ring {
		sharding.Ring = &shard.Ring{}
	}
	typ := entity.InMemory[int]("watched")
	locate := entity.Method(typ, "locate", func(activation *int, _ entity.Ctx, id string) (string, error) {
		c.checkOwner(n, id, activation)
		return n.ID().Address.Host, nil
	})
	client, entityErr := typ.Join(n, sharding)
	_, singletonErr := singleton.Join(n, singleton.Type[countInstances]{
		Name: "watched", Protocol: watchedProtocol,
		Start: func(ctx *actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
			ctx.Cleanup(c.instanceStarted(n))
			return func(*actor.Ctx[countInstances], countInstances) error { return nil }, nil
		},
	})
	if err := errors.Join(entityErr, singletonErr); err != nil {
		c.t.Fatal(err)
	}
	h := &watchedHost{store: s, call: func(ctx context.Context, id string) (string, error) { return locate(ctx, client, id, id) }}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hosts[n] = h
	c.work.Go(func() {
		for i := 0; n.Err() == nil && wake.Sleep(c.t.Context(), 250*time.Millisecond); i++ {
			ctx, cancel := context.WithTimeout(c.t.Context(), 250*time.Millisecond)
			_, _ = h.call(ctx, strconv.Itoa(i%4)) // Calls may fail during a fault. The entity checks its ownership.
			cancel()
		}
	})
}

func (c *watchedCluster) host(n *troupe.Node) *watchedHost {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hosts[n]
}

func (c *watchedCluster) instanceStarted(n *troupe.Node) (stopped func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.instances = append(c.instances, n)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		i := slices.Index(c.instances, n)
		c.instances = slices.Delete(c.instances, i, i+1)
	}
}

func (c *watchedCluster) checkSingleton() {
	c.mu.Lock()
	defer c.mu.Unlock()
	acting := map[string]*troupe.Node{}
	for _, n := range c.instances {
		if !mayAct(n) {
			continue
		}
		center := n.View().DataCenter
		if other := acting[center]; other != nil {
			c.reportOverlap("the singleton runs on both %v and %v", other.ID(), n.ID())
		}
		acting[center] = n
	}
	if !c.lastServed.IsZero() {
		c.longestGap = max(c.longestGap, time.Since(c.lastServed))
	}
	if len(acting) > 0 {
		c.lastServed = time.Now()
	}
}

// checkOwner numbers the activations of entities in the order of their first calls.
func (c *watchedCluster) checkOwner(n *troupe.Node, id string, activation *int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := n.View().DataCenter + "/" + id
	if *activation == 0 {
		c.activations++
		*activation = c.activations
		c.newest[key] = *activation
	}
	if *activation != c.newest[key] {
		c.reportOverlap("entity %s answers on %v after its successor has answered", id, n.ID())
	}
}

// reportOverlap reports only the first overlap, because a split repeats it many times. The caller holds the lock.
func (c *watchedCluster) reportOverlap(format string, args ...any) {
	if !c.overlapped {
		c.t.Errorf("%s: %s", time.Now().Format("04:05.000"), fmt.Sprintf(format, args...))
	}
	c.overlapped = true
}

// callAll calls entities of all shards from a node, and returns the names of the hosts that have answered.
func (c *watchedCluster) callAll(from *troupe.Node, within time.Duration) (hosts []string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), within)
	defer cancel()
	hosts = make([]string, watchedEntities)
	errs := make([]error, watchedEntities)
	var calls sync.WaitGroup
	for i := range hosts {
		calls.Go(func() { hosts[i], errs[i] = c.host(from).call(ctx, strconv.Itoa(i)) })
	}
	calls.Wait()
	for i, err := range errs {
		if err != nil {
			c.t.Fatalf("entity %d has not answered %v within %v: %v", i, from.ID(), within, err)
		}
	}
	return hosts
}

// vanish makes nodes silent for the other nodes and for the store. They keep running.
func (c *watchedCluster) vanish(lost, others []*troupe.Node) {
	for _, n := range lost {
		c.host(n).store.disconnect()
	}
	c.part(lost, others)
}

// wantOneCluster waits until all the nodes can act, and each sees exactly these nodes as Up. Unlike sees, it
// allows a node to change its ID meanwhile.
func (w *world) wantOneCluster(within time.Duration, nodes []*troupe.Node) {
	w.t.Helper()
	deadline := time.Now().Add(within)
	for !formOneCluster(nodes) {
		if time.Now().After(deadline) {
			w.t.Fatalf("the nodes do not form one cluster within %v:%s", within, describeViews(nodes))
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// wantOneSurvivor checks that the nodes that still run after a minute form one cluster, and returns them.
func (w *world) wantOneSurvivor(nodes []*troupe.Node) []*troupe.Node {
	w.t.Helper()
	survivors := w.lives(time.Minute, nodes)
	if len(survivors) == 0 {
		w.t.Fatalf("all nodes have stopped:%s", describeViews(nodes))
	}
	w.wantOneCluster(time.Second, survivors)
	return survivors
}

func formOneCluster(nodes []*troupe.Node) bool {
	for _, n := range nodes {
		v := n.View()
		if !mayAct(n) || len(v.Members) != len(nodes) || len(v.Unreachable) > 0 {
			return false
		}
		for _, other := range nodes {
			if m, ok := v.Member(other.ID()); !ok || m.Status != troupe.Up {
				return false
			}
		}
	}
	return true
}

func describeViews(nodes []*troupe.Node) string {
	var text strings.Builder
	for _, n := range nodes[:min(len(nodes), 10)] {
		fmt.Fprintf(&text, "\n%.20s (paused: %v, error: %v) sees", n.ID().Address.Host, n.Paused(), n.Err())
		for _, m := range n.View().Members {
			fmt.Fprintf(&text, " %.20s:%v", m.ID.Address.Host, m.Status)
		}
	}
	return text.String()
}

// A leaseDatabase is a database that counts the writes to the verdict log, and can lose its leases.
type leaseDatabase struct {
	*store.Memory
	leases        atomic.Pointer[store.Memory]
	verdictWrites atomic.Int64
}

func newLeaseDatabase() *leaseDatabase {
	db := &leaseDatabase{Memory: store.NewMemory()}
	db.loseLeases()
	return db
}

// loseLeases has the effect of a failover to a replica that has received none of the leases.
func (db *leaseDatabase) loseLeases() { db.leases.Store(store.NewMemory()) }

func (db *leaseDatabase) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	if strings.Contains(name, "/verdicts/") {
		db.verdictWrites.Add(1)
	}
	return db.leases.Load().Acquire(ctx, name, owner, ttl)
}

func (db *leaseDatabase) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
	return db.leases.Load().Renew(ctx, name, owner, token, ttl)
}

func (db *leaseDatabase) Release(ctx context.Context, name, owner string, token store.Token) error {
	return db.leases.Load().Release(ctx, name, owner, token)
}

func (db *leaseDatabase) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	return db.leases.Load().Holder(ctx, name)
}

// A hostStore is one node's connection to the database.
type hostStore struct {
	*storetest.Faulty
	relay        driver.Relay
	disconnected atomic.Bool
	roundTrip    atomic.Int64 // of a request for a lease
}

func (s *hostStore) disconnect() {
	s.Set(storetest.Hang)
	s.disconnected.Store(true)
}

func (s *hostStore) reconnect() {
	s.Set(storetest.None)
	s.disconnected.Store(false)
}

func (s *hostStore) Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) ([][]byte, string, error) {
	if s.disconnected.Load() {
		<-ctx.Done()
		return nil, "", store.ErrUnknown
	}
	return s.relay.Exchange(ctx, mailbox, cursor, out)
}

// delayed delays a request, and then its answer, by half of a round trip.
func (s *hostStore) delayed(ctx context.Context, request func() (store.LeaseState, error)) (store.LeaseState, error) {
	oneWay := time.Duration(s.roundTrip.Load() / 2)
	if oneWay == 0 {
		return request()
	}
	if !wake.Sleep(ctx, oneWay) {
		return store.LeaseState{}, store.ErrUnknown
	}
	h, err := request()
	if !wake.Sleep(ctx, oneWay) {
		return store.LeaseState{}, store.ErrUnknown
	}
	return h, err
}

func (s *hostStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	return s.delayed(ctx, func() (store.LeaseState, error) { return s.Faulty.Acquire(ctx, name, owner, ttl) })
}

func (s *hostStore) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
	return s.delayed(ctx, func() (store.LeaseState, error) { return s.Faulty.Renew(ctx, name, owner, token, ttl) })
}

func (s *hostStore) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	return s.delayed(ctx, func() (store.LeaseState, error) { return s.Faulty.Holder(ctx, name) })
}
