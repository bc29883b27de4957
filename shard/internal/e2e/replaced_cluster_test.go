package e2e_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
)

// A member that loses both its links and the store can be replaced by a second cluster. When the store
// answers again, the member runs on until its next registration, which it attempts once a second. The
// outages end at different points of that second.
func TestAReplacedClusterTakesNoShardBack(t *testing.T) {
	for outage := 40 * time.Second; outage < 41*time.Second; outage += 250 * time.Millisecond {
		t.Run(fmt.Sprint(outage), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { replaceACluster(t, outage) })
		})
	}
}

func replaceACluster(t *testing.T, outage time.Duration) {
	const old, successor = 0, 1
	typ := entity.Stored[int]("counter")
	add := entity.Method(typ, "add", func(n *int, _ entity.Ctx, _ entity.None) (int, error) {
		*n++
		return *n, nil
	})
	count := entity.View(typ, "count", func(n *int, _ entity.None) (int, error) { return *n, nil })
	db := faulty.New(1)
	var conns [2]*faulty.Conn
	cluster := troupetest.New(t, len(conns), func(n *troupe.Node) (*entity.Client[int], error) {
		return typ.Join(n, entity.Sharding{Shards: 1})
	}, func(i int, c *troupe.Config) {
		conns[i] = db.Connect(func() {})
		c.Store = conns[i].Store()
	})
	addThrough := func(node int) (int, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		return add(ctx, cluster.App(node), "c", entity.None{})
	}
	if err := cluster.Leave(successor); err != nil {
		t.Fatal(err)
	}
	if _, err := addThrough(old); err != nil {
		t.Fatal(err)
	}

	outageEnds := time.Now().Add(outage)
	conns[old].CutOff(outageEnds)
	cluster.Partition(old)
	go func() { // Restart waits until all running nodes agree, and so until the old member has ended.
		if err := cluster.Restart(successor); err != nil {
			t.Error(err)
		}
	}()
	time.Sleep(30 * time.Second)
	acknowledged, err := addThrough(successor)
	if err != nil {
		t.Fatal(err)
	}

	time.Sleep(time.Until(outageEnds))
	if n, err := addThrough(old); err == nil {
		t.Errorf("the replaced cluster has committed the count %d after its successor had read the entity", n)
		acknowledged = n
	}
	time.Sleep(time.Minute)
	if cluster.Running(old) {
		t.Error("the member of the replaced cluster is still running")
	}
	if n, err := count(t.Context(), cluster.App(successor), "c", entity.None{}); err != nil || n != acknowledged {
		t.Errorf("the remaining cluster shows %d, %v, want %d", n, err, acknowledged)
	}
}

// The first node with a store joins a running cluster, and is Up before it has registered. Its database
// still has the expired registration of an earlier cluster. The delays vary the time between those two steps.
func TestAnExpiredRegistrationOfAnotherClusterRefusesNoCall(t *testing.T) {
	for delay := time.Duration(0); delay < 3*time.Second; delay += 300 * time.Millisecond {
		t.Run(fmt.Sprint(delay), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { joinWithAUsedDatabase(t, delay) })
		})
	}
}

func joinWithAUsedDatabase(t *testing.T, delay time.Duration) {
	network, db := transport.NewMemory(), store.NewMemory()
	start := func(name string, c troupe.Config) *troupe.Node {
		c.Listen, c.Transport, c.Insecure, c.Log = name+":2552", network, true, slog.New(slog.DiscardHandler)
		c.Downing.Strategy = sbr.KeepMajority{}
		n, err := troupe.Start(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		return n
	}
	awaitUp := func(n *troupe.Node) {
		if err := n.WhenUp(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	at := func(name string) troupe.Address { return troupe.Address{Host: name, Port: 2552} }
	earlier := start("earlier", troupe.Config{Store: db})
	awaitUp(earlier)
	earlier.Kill()
	network.Cut(at("late"), at("earlier"))
	time.Sleep(time.Minute)
	awaitUp(start("seed", troupe.Config{}))
	time.Sleep(10 * time.Second)

	network.Cut(at("late"), at("seed"))
	time.AfterFunc(delay, func() { network.Heal(at("late"), at("seed")) })
	late := start("late", troupe.Config{Store: db, Seeds: []string{"seed:2552"}, Roles: []string{"db"}})
	typ := entity.Stored[int]("counter")
	add := entity.Method(typ, "add", func(n *int, _ entity.Ctx, _ entity.None) (int, error) {
		*n++
		return *n, nil
	})
	client, err := typ.Join(late, entity.Sharding{Shards: 1, Role: "db"})
	if err != nil {
		t.Fatal(err)
	}
	awaitUp(late)
	if n, err := add(t.Context(), client, "c", entity.None{}); n != 1 || err != nil {
		t.Errorf("the first call returns %d, %v, want 1", n, err)
	}
}
