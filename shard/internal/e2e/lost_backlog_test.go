//go:build full || acceptance

package e2e_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

// A numberedJob occupies its entity, and ignores cancellation.
type numberedJob struct {
	Number int
	Takes  time.Duration
}

// A lostShard is a ring of two nodes with one shard. All jobs are sent from the shard's first host.
type lostShard struct {
	t      *testing.T
	node   *troupe.Node
	store  *storetest.Faulty // of that node
	client *entity.Client[int]
	work   entity.Op[int, numberedJob, entity.None]

	mu      sync.Mutex
	handled map[string][]int
}

const hangs = 10 * time.Minute

func newLostShard(t *testing.T) *lostShard {
	t.Cleanup(func() { time.Sleep(hangs) })
	l := &lostShard{t: t, handled: map[string][]int{}}
	typ := entity.InMemory[int]("device")
	l.work = entity.Method(typ, "work", func(_ *int, c entity.Ctx, job numberedJob) (none entity.None, _ error) {
		l.mu.Lock()
		l.handled[c.ID()] = append(l.handled[c.ID()], job.Number)
		l.mu.Unlock()
		time.Sleep(job.Takes)
		return none, nil
	})
	db := store.NewMemory()
	stores := []*storetest.Faulty{storetest.NewFaulty(db), storetest.NewFaulty(db)}
	cluster := troupetest.New(t, len(stores), func(n *troupe.Node) (*entity.Client[int], error) {
		return typ.Join(n, entity.Sharding{Shards: 1, Ring: &shard.Ring{}})
	}, func(i int, c *troupe.Config) { c.Store, c.NoFastFailover = stores[i], true })
	time.Sleep(10 * time.Second)
	_, err := l.work(t.Context(), cluster.App(0), "first", numberedJob{})
	must(t, err)
	region := cluster.App(0).Region()
	home, _ := region.Home(region.ShardOf("first"))
	host := cluster.Index(home)
	l.node, l.store, l.client = cluster.Node(host), stores[host], cluster.App(host)
	return l
}

func (l *lostShard) send(id string, job numberedJob) {
	must(l.t, l.work.Tell(l.t.Context(), l.client, id, job))
}

// cutOff makes the node lose its lease, and drains it so that it does not get the shard back.
func (l *lostShard) cutOff() {
	l.store.Set(storetest.LoseRequest)
	time.Sleep(6 * time.Second)
	must(l.t, shard.Drain(l.t.Context(), l.node, l.node.ID()))
	l.store.Set(storetest.None)
}

// want checks that an entity has begun the jobs 1 to last, in order.
func (l *lostShard) want(id string, last int) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	var want []int
	for n := range last {
		want = append(want, n+1)
	}
	if !slices.Equal(l.handled[id], want) {
		l.t.Errorf("%s has handled %v, want 1 to %d", id, l.handled[id], last)
	}
}

// The next owner is healthy, so the old instance must not keep this node's calls from reaching it.
func TestCallsReachTheNextOwnerWhileAnEntityOfALostShardHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLostShard(t)
		l.send("hung", numberedJob{Number: 1, Takes: hangs})
		l.cutOff()
		began := time.Now()
		_, err := l.work(t.Context(), l.client, "hung", numberedJob{Number: 2})
		must(t, err)
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("the call took %v", took)
		}
	})
}

// Two entities are busy when the lease is lost. One returns before or after its node has learned the next owner,
// and the other hangs.
func TestAHungEntityDoesNotHoldTheOtherMessagesOfALostShard(t *testing.T) {
	for _, takes := range []time.Duration{4 * time.Second, 15 * time.Second} {
		for _, traffic := range []int{0, 5} {
			t.Run(fmt.Sprintf("%v, %d other messages", takes, traffic), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLostShard(t)
					l.send("hung", numberedJob{Number: 1, Takes: hangs})
					l.send("slow", numberedJob{Number: 1, Takes: takes})
					l.send("slow", numberedJob{Number: 2})
					l.send("slow", numberedJob{Number: 3})
					l.cutOff()
					for n := range traffic {
						l.send("healthy", numberedJob{Number: n + 1})
						time.Sleep(time.Second)
					}
					l.want("healthy", traffic)
					time.Sleep(20 * time.Second)
					l.want("slow", 3)
					l.send("hung", numberedJob{Number: 2}) // it goes to the next owner, and does not wait for the old instance
					time.Sleep(time.Second)
					l.want("hung", 2)
				})
			})
		}
	}
}
