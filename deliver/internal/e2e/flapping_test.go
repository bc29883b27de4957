//go:build full || acceptance

package e2e

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

var (
	ovens = entity.Stored[int]("oven")
	bake  = entity.Method(ovens, "bake", func(baked *int, _ entity.Ctx, d time.Duration) (int, error) {
		time.Sleep(d)
		*baked++
		return *baked, nil
	})
)

const ovenCount = 60

// A bakery is a cluster in which each node has a version, and its own connection to the store.
type bakery struct {
	*troupetest.Cluster[*entity.Client[int]]
	t           *testing.T
	versions    []string
	connections []*storetest.Faulty
}

func newBakery(t *testing.T, ring *shard.Ring, versions ...string) *bakery {
	b, db := &bakery{t: t, versions: versions}, store.NewMemory()
	for range versions {
		b.connections = append(b.connections, storetest.NewFaulty(db))
	}
	join := func(n *troupe.Node) (*entity.Client[int], error) {
		return ovens.Join(n, entity.Sharding{Shards: 30, Ring: ring})
	}
	b.Cluster = troupetest.New(t, len(versions), join, func(i int, c *troupe.Config) {
		c.Store, c.AppVersion, c.Log = b.connections[i], b.versions[i], slog.New(slog.DiscardHandler)
	})
	time.Sleep(5 * time.Second)
	return b
}

// outage disconnects all nodes, and then reconnects some in the given order.
func (b *bakery) outage(d time.Duration, order ...int) {
	for _, db := range b.connections {
		db.Set(storetest.LoseRequest)
	}
	time.Sleep(d)
	for _, i := range order {
		b.connections[i].Set(storetest.None)
		time.Sleep(300 * time.Millisecond)
	}
}

func (b *bakery) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// hosts calls every oven, and returns the node of each shard.
func (b *bakery) hosts() map[string]int {
	b.t.Helper()
	began := time.Now()
	for i := range ovenCount {
		_, err := bake(b.t.Context(), b.App(0), fmt.Sprint(i), 0)
		b.must(err)
	}
	if took := time.Since(began); took > 8*time.Second {
		b.t.Errorf("the calls took %v", took)
	}
	hosts := map[string]int{}
	for i := range b.Size() {
		for _, s := range b.App(i).Region().Hosted() {
			if b.Running(i) {
				hosts[s.Shard] = i
			}
		}
	}
	return hosts
}

func (b *bakery) deploy(version string, nodes ...int) {
	for _, i := range nodes {
		b.must(b.Leave(i))
		b.versions[i] = version
		b.must(b.Restart(i))
		time.Sleep(3 * time.Second)
		b.hosts()
	}
}

// Each delivery is cut short by an outage, after which another node may get the shard.
func TestAFlappingStoreMakesNoDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, random := newBakery(t, &shard.Ring{}, "1", "1", "1", "1"), rand.New(rand.NewPCG(1, 2))
		for i := range 12 {
			b.must(bake.SendDurable(t.Context(), b.App(0), fmt.Sprint(i), 5*time.Second))
		}
		for range 30 {
			b.outage(5*time.Second, random.Perm(b.Size())...)
			time.Sleep(2 * time.Second)
		}
		time.Sleep(2 * time.Minute)
		letters, err := deliver.DeadLetters(t.Context(), b.Node(0), 0, 100)
		b.must(err)
		for _, l := range letters {
			t.Errorf("oven %s has a dead letter: %s", l.Entity, l.Error)
		}
		for i := range 12 {
			if n, err := bake(t.Context(), b.App(0), fmt.Sprint(i), 0); n != 2 {
				t.Errorf("oven %d: got %d, %v; want 2", i, n, err)
			}
		}
	})
}

func TestARingReturnsNoShardToOlderCode(t *testing.T) {
	for name, change := range map[string]func(*bakery){
		"crash":                    func(b *bakery) { b.Kill(4) },
		"next deployment":          func(b *bakery) { b.deploy("3", 2, 4) },
		"old nodes return first":   func(b *bakery) { b.outage(40*time.Second, 0, 1, 2, 3, 4, 5) },
		"new nodes return first":   func(b *bakery) { b.outage(40*time.Second, 5, 4, 3, 2, 1, 0) },
		"a new node stays cut off": func(b *bakery) { b.outage(40*time.Second, 5, 3, 2, 1, 0) },
		"crash after an outage": func(b *bakery) {
			b.outage(5*time.Second, 5, 4, 3, 2, 1, 0)
			time.Sleep(10 * time.Second)
			b.Kill(4)
			b.Kill(3)
		},
	} {
		for _, lazy := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/lazy=", lazy), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := newBakery(t, &shard.Ring{Lazy: lazy}, "1", "1", "1", "1", "1", "1")
					b.hosts()
					b.deploy("2", 5, 4, 3)
					before, versions := b.hosts(), slices.Clone(b.versions)
					change(b)
					time.Sleep(20 * time.Second)
					after := b.hosts()
					upgraded, returned := 0, 0
					for s, i := range before {
						if versions[i] == "2" {
							upgraded++
						}
						if b.versions[after[s]] < versions[i] {
							returned++
						}
					}
					if returned > 0 || upgraded == 0 {
						t.Errorf("%d of the %d shards of version 2 are on version 1 again", returned, upgraded)
					}
					b.outage(0, 0, 1, 2, 3, 4, 5)
					for i := range b.Size() { // a rollback must leave no shard without a host
						if b.Running(i) && b.versions[i] != "1" {
							b.deploy("1", i)
						}
					}
				})
			})
		}
	}
}
