//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

// describe lists the routes of an entity's shard, the ring's locks and the pending messages.
func (a *app) describe(id string) string {
	var text strings.Builder
	for i := range a.Size() {
		if a.Running(i) {
			region := a.App(i).Region()
			home, _ := region.Home(region.ShardOf(id))
			fmt.Fprintf(&text, "\nnode %d routes to %d and hosts %v: %v %v", i, a.Index(home), region.Hosted(), region.OverdueWaits(), deliver.Backlogs(a.Node(i)))
		}
	}
	_, locks, err := a.db.Table(a.t.Context(), driver.TypeID{Cluster: "troupe", Type: "notes"})
	fmt.Fprintf(&text, "\nlocks: %+v %v", locks, err)
	pending, err := a.db.Pending(a.t.Context(), "troupe", driver.Position{}, 1<<62, 20)
	fmt.Fprintf(&text, "\npending: %v %v", pending, err)
	return text.String()
}

var interruptions = map[string]func(l *crashLoop, node int){
	"crash": func(l *crashLoop, node int) { l.Kill(node) },
	"leave": func(l *crashLoop, node int) { l.is(l.Leave(node), nil) },
	"reset": func(l *crashLoop, node int) {
		for other := range l.Size() {
			l.Network().Reset(l.Address(node), l.Address(other))
		}
	},
	"partition": func(l *crashLoop, node int) { l.Partition(node) },
	"outage": func(l *crashLoop, node int) {
		db, _ := l.connections.Load(node)
		db.(*storetest.Faulty).Set(storetest.LoseRequest)
		if l.sharding.Ring == nil { // only a ring takes the shards away from such a node
			time.AfterFunc(10*time.Second, l.reconnect)
		}
	},
}

// Node 0 coordinates, and node 1 gives its shards to the others. Each link has the same latency, so each
// multiple of that is one step of the moves. No entity is called afterwards.
func TestStoredWorkOutlastsAnInterruptedMove(t *testing.T) {
	for name, interrupt := range interruptions {
		for node := range 3 {
			for step := range 12 {
				if tier.Short() && (name != "crash" || node != 0 || step > 3) {
					continue
				}
				t.Run(fmt.Sprint(name, " of node ", node, " at step ", step), func(t *testing.T) {
					bothPlacements(t, func(a *app) {
						l := startCrashLoop(a, 4)
						l.interruptMove(step, func() { interrupt(l, node) })
					})
				})
			}
		}
	}
}

func (l *crashLoop) interruptMove(step int, interrupt func()) {
	const entities, latency = 16, 10 * time.Millisecond
	for i := range entities {
		l.send(fmt.Sprint(i), "harmless task", "route", "route", "route") // from each node, so that all have a route
		l.is(l.add.SendAt(l.t.Context(), l.App(0), fmt.Sprint(i), time.Now().Add(6*time.Second), "harmless task"), nil)
	}
	time.Sleep(2 * time.Second)
	for link := range l.Size() * l.Size() {
		l.Network().Delay(l.Address(link/l.Size()), l.Address(link%l.Size()), latency)
	}
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
	defer cancel()
	var operator sync.WaitGroup
	defer operator.Wait()
	operator.Go(func() { _ = shard.Drain(ctx, l.Node(1), l.Node(1).ID()) }) // the node may end
	time.Sleep(time.Duration(step)*latency + latency/2)
	_ = shard.Resume(ctx, l.Node(1), l.Node(1).ID()) // so that no later move mends the routes
	interrupt()
	for end := time.Now().Add(90 * time.Second); l.stored() > 0; time.Sleep(time.Second) {
		if time.Now().After(end) {
			l.t.Fatal("stored work is left:", l.describe("0"))
		}
	}
	for i := range entities {
		lines, err := l.read(l.t.Context(), l.App(3), fmt.Sprint(i), entity.None{})
		l.is(err, nil)
		l.equal([]int{len(lines), strings.Count(fmt.Sprint(lines), "failed: false")}, []int{7, 2})
	}
}

// The new node asks for a shard's home before it learns that the coordinator declares the type differently.
func TestStoredWorkOutlastsADisagreementAboutItsType(t *testing.T) {
	bothPlacements(t, func(a *app) {
		var ring *shard.Ring
		if a.sharding.Ring == nil {
			ring = &shard.Ring{Lazy: true}
		}
		a.Cluster = troupetest.New(a.t, 2, func(n *troupe.Node) (*entity.Client[notes], error) {
			c, err := a.typ.Join(n, a.sharding)
			if err == nil {
				_, err = entityhook.Locate(c, "a") // as a scan of the inbox does
			}
			return c, err
		}, func(_ int, c *troupe.Config) { c.Store = a.db })
		a.is(a.Leave(1), nil)
		a.sharding.Ring = ring
		a.is(a.Restart(1), nil)
		a.is(a.add.SendAt(a.t.Context(), a.App(0), "a", time.Now().Add(time.Minute), "later"), nil)
		time.Sleep(5 * time.Second)
		_ = a.Leave(0) // no node takes its shards
		time.Sleep(2 * time.Minute)
		if a.stored() > 0 {
			a.t.Fatal("stored work is left:", a.describe("a"))
		}
	})
}

func TestWorkWithoutAnOwnerSaysSo(t *testing.T) {
	bothPlacements(t, func(a *app) {
		a.sharding.Role = "missing"
		a.start(1)
		a.send("a", "waits")
		time.Sleep(33 * time.Second)
		waits := inbox.Waits(a.Node(0))
		if !strings.Contains(fmt.Sprint(waits), "its shard has no owner") || len(a.App(0).Region().OverdueWaits()) == 0 {
			a.t.Error("the cause is not reported:", waits, a.describe("a"))
		}
	})
}

// A fatalLock ends the node that takes the next lock, before it can announce its shard.
type fatalLock struct {
	*storetest.Faulty
	armed *atomic.Bool
	crash func()
}

func (s fatalLock) LockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, shards []string) ([]driver.Lock, error) {
	locks, err := s.Faulty.LockShards(ctx, r, runner, token, shards)
	if armed := s.armed.Swap(false); armed {
		s.Set(storetest.LoseRequest)
		go s.crash()
		return nil, store.ErrUnknown
	}
	return locks, err
}

// All nodes route to an owner that loses the database. They never hear from its successor.
func TestStoredWorkOutlastsTwoLostOwnersInARow(t *testing.T) {
	inBubble(t, func(a *app) {
		var armed atomic.Bool
		a.sharding.Ring = &shard.Ring{Lazy: true}
		join := func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) }
		a.Cluster = troupetest.New(a.t, 4, join, func(i int, c *troupe.Config) {
			c.Store = fatalLock{storetest.NewFaulty(a.db), &armed, func() { a.Kill(i) }}
		})
		time.Sleep(5 * time.Second)
		a.send("a", "route", "route", "route", "route")
		a.is(a.add.SendAt(a.t.Context(), a.App(0), "a", time.Now().Add(5*time.Second), "later"), nil)
		time.Sleep(time.Second)
		armed.Store(true)
		a.Node(a.owner("a")).Store().(fatalLock).Set(storetest.LoseRequest)
		time.Sleep(30 * time.Second)
		if a.stored() > 0 || armed.Load() {
			a.t.Fatal("stored work is left:", a.describe("a"))
		}
	})
}
