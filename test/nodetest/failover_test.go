//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

func increment(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil }

var (
	durable     = entity.Stored[int]("durable")
	addDurable  = entity.Method(durable, "add", increment)
	volatile    = entity.InMemory[int]("volatile")
	addVolatile = entity.Method(volatile, "add", increment)
)

// A fleet is a cluster in which each node has its own connection to the store.
type fleet struct {
	*world
	nodes             []*troupe.Node
	stores            []*storetest.Faulty
	durable, volatile []*entity.Client[int]
	rounds            int
}

func (w *world) startFleet(size int, change func(*troupe.Config)) *fleet {
	f, db := &fleet{world: w}, store.NewMemory()
	for i := range size {
		s := storetest.NewFaulty(db)
		n := w.startWith(fmt.Sprintf("n%d", i+1), func(c *troupe.Config) { withStore(s)(c); change(c) })
		d, err1 := durable.Join(n, entity.Sharding{Shards: 16})
		v, err2 := volatile.Join(n, entity.Sharding{Shards: 16})
		if err := errors.Join(err1, err2, n.WhenUp(w.t.Context())); err != nil {
			w.t.Fatal(err)
		}
		f.nodes, f.stores = append(f.nodes, n), append(f.stores, s)
		f.durable, f.volatile = append(f.durable, d), append(f.volatile, v)
	}
	w.sees(time.Minute, f.nodes, f.nodes)
	time.Sleep(5 * time.Second)
	f.callDurable(0)
	f.callVolatile(0)
	return f
}

func defaults(*troupe.Config) {}

func (f *fleet) callDurable(from int) time.Duration {
	f.rounds++
	began := time.Now()
	for id := range 16 {
		if got, err := addDurable(context.Background(), f.durable[from], string(rune('a'+id)), 1); got != f.rounds || err != nil {
			f.t.Fatalf("entity %d = %d, %v; want %d", id, got, err, f.rounds)
		}
	}
	return time.Since(began)
}

func (f *fleet) callVolatile(from int) time.Duration {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), 45*time.Second) // A move without an eviction can take 37 s.
	defer cancel()
	for id := range 16 {
		if _, err := addVolatile(ctx, f.volatile[from], string(rune('a'+id)), 1); err != nil {
			f.t.Fatal(err)
		}
	}
	return time.Since(began)
}

func (f *fleet) without(i int) []*troupe.Node { return slices.Delete(slices.Clone(f.nodes), i, i+1) }

func (f *fleet) isolate(i int) (heal func()) { return f.part(f.nodes[i:i+1], f.without(i)) }

func TestSilentHostIsReplacedWithinFiveSeconds(t *testing.T) {
	for _, tt := range []struct {
		size, lost int
		store      storetest.Fault
	}{
		{2, 0, storetest.Hang},
		{3, 0, storetest.Hang},
		{3, 2, storetest.Hang},
		{3, 0, storetest.None},
		{3, 2, storetest.None},
		{7, 0, storetest.None},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			f := w.startFleet(tt.size, defaults)
			lost := f.nodes[tt.lost]
			w.net.Reset(lost.ID().Address, f.nodes[1].ID().Address) // a repaired link must not delay it
			time.Sleep(2 * time.Second)
			f.stores[tt.lost].Set(tt.store)
			heal := f.isolate(tt.lost)
			took := f.callDurable(1) + f.callVolatile(1)
			if took >= 5*time.Second || !lost.Paused() {
				t.Errorf("%+v: recovered in %v, old host paused: %v; want under 5s, true", tt, took, lost.Paused())
			}
			heal()
			time.Sleep(10 * time.Second)
			if !errors.Is(lost.Err(), troupe.ErrDowned) {
				t.Errorf("%+v: the old host ended with %v, want ErrDowned", tt, lost.Err())
			}
			w.wantPaused(false, f.without(tt.lost))
		})
	}
}

func TestNoNodeIsEvictedFromAClusterThatShutsDown(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(3, defaults)
		if err := f.nodes[0].PrepareClusterShutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		f.stores[2].Set(storetest.Hang)
		heal := f.isolate(2)
		time.Sleep(10 * time.Second)
		f.stores[2].Set(storetest.None)
		heal()
		time.Sleep(10 * time.Second)
		if err := f.nodes[2].Err(); err != nil {
			t.Error(err)
		}
	})
}

func TestFastFailoverAfterAKill(t *testing.T) {
	const limit = 4 * time.Second
	for _, mesh := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			change := func(c *troupe.Config) { c.NoCrashDetection = mesh }
			f := w.startFleet(3, change)
			f.nodes[2].Kill()
			f.nodes[2] = w.startWith("n3", func(c *troupe.Config) { withStore(f.stores[2])(c); change(c) })
			if took := f.callDurable(0); took >= limit {
				t.Errorf("NoCrashDetection %v: recovered in %v, want under %v", mesh, took, limit)
			}
			w.sees(10*time.Second, f.nodes, f.nodes)
		})
	}
}

func TestToleratedFaultsEvictNobody(t *testing.T) {
	outage := func(f *fleet) func() {
		set := func(fault storetest.Fault) {
			for _, s := range f.stores {
				s.Set(fault)
			}
		}
		set(storetest.Hang)
		return func() { set(storetest.None) }
	}
	for name, tt := range map[string]struct {
		lasts time.Duration
		off   bool
		fault func(*fleet) (heal func())
	}{
		"store outage":    {20 * time.Second, false, outage},
		"short isolation": {2 * time.Second, false, func(f *fleet) func() { return f.isolate(0) }},
		"NoFastFailover":  {6 * time.Second, true, func(f *fleet) func() { return f.isolate(0) }},
		"one link":        {6 * time.Second, false, func(f *fleet) func() { return f.part(f.nodes[:1], f.nodes[1:2]) }},
		"even split":      {6 * time.Second, false, func(f *fleet) func() { return f.part(f.nodes[:2], f.nodes[2:]) }},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				f := w.startFleet(4, func(c *troupe.Config) { c.NoFastFailover = tt.off })
				heal := tt.fault(f)
				time.Sleep(tt.lasts)
				w.wantPaused(false, f.nodes)
				heal()
				time.Sleep(15 * time.Second)
				w.sees(time.Second, f.nodes, f.nodes)
			})
		})
	}
}

func TestFastFailoverKeepsTheMajorityThroughAStoreOutage(t *testing.T) {
	for _, outage := range []time.Duration{4 * time.Second, 10 * time.Second, 40 * time.Second} {
		inWorld(t, func(_ *testing.T, w *world) {
			f := w.startFleet(3, defaults)
			for _, s := range f.stores {
				s.Set(storetest.Hang)
			}
			f.isolate(0)
			time.Sleep(outage)
			for _, s := range f.stores {
				s.Set(storetest.None)
			}
			f.callDurable(1)
			w.wantPaused(false, f.nodes[1:])
		})
	}
}

func TestSlowMethodLetsNoStaleViewFollow(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		typ, release := entity.Stored[int]("slow"), make(chan struct{})
		add := entity.Method(typ, "add", increment)
		read := entity.View(typ, "read", func(n *int, _ entity.None) (int, error) { return *n, nil })
		wait := entity.Method(typ, "wait", func(*int, entity.Ctx, entity.None) (int, error) { <-release; return 0, nil })
		f, ctx := w.startFleet(3, defaults), t.Context()
		check := func(_ any, err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		var clients []*entity.Client[int]
		for _, n := range f.nodes {
			client, err := typ.Join(n, entity.Sharding{Shards: 1, RebalanceEvery: -1})
			check(nil, err)
			clients = append(clients, client)
		}
		time.Sleep(5 * time.Second)
		check(add(ctx, clients[0], "a", 1))
		owner, _ := entityhook.Locate(clients[0], "a")
		old := slices.IndexFunc(f.nodes, func(n *troupe.Node) bool { return n.ID() == owner })
		go func() { _, _ = wait(ctx, clients[old], "a", entity.None{}) }()
		time.Sleep(time.Second)
		f.stores[old].Set(storetest.Hang)
		f.isolate(old)
		check(add(ctx, clients[(old+1)%3], "a", 1))
		time.AfterFunc(time.Second, func() { close(release) })
		if got, err := read(ctx, clients[old].WithTimeout(3*time.Second), "a", entity.None{}); err == nil && got != 2 {
			t.Errorf("the old owner shows %d after 2 was acknowledged", got)
		}
		<-release
	})
}
