//go:build full || acceptance

package e2e_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
)

// A node gives up its ring lease an eighth of the lease before the store does. Some of these outages end
// within that margin, so that the node could free its shards while a method is still running.
func TestALostRingLeaseKeepsItsShardsUntilTheMarginEnds(t *testing.T) {
	for outage := 2 * time.Second; outage < 2800*time.Millisecond; outage += 50 * time.Millisecond {
		t.Run(fmt.Sprint(outage), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { cutOffABusyHost(t, outage) })
		})
	}
}

func cutOffABusyHost(t *testing.T, outage time.Duration) {
	const (
		nodes, devices = 3, 12
		late           = nodes - 1              // it joins during the outage, and so has room for the shards that become free
		methodTakes    = 300 * time.Millisecond // less than the margin of the default lease
	)
	var running [devices]atomic.Int32
	typ := entity.InMemory[int]("device")
	work := entity.Method(typ, "work", func(_ *int, c entity.Ctx, device int) (none entity.None, _ error) {
		instances := running[device].Add(1)
		defer running[device].Add(-1)
		if instances > 1 {
			t.Errorf("%d instances of device %s handle a message at once", instances, c.ID())
		}
		time.Sleep(methodTakes)
		return none, nil
	})
	db := faulty.New(1)
	var conns [nodes]*faulty.Conn
	cluster := troupetest.New(t, nodes, func(n *troupe.Node) (*entity.Client[int], error) {
		return typ.Join(n, entity.Sharding{Shards: 30, Ring: &shard.Ring{}})
	}, func(i int, c *troupe.Config) {
		conns[i] = db.Connect(func() {})
		c.Store, c.NoFastFailover = conns[i].Store(), true
	})
	must(t, cluster.Leave(late))
	time.Sleep(5 * time.Second)

	var callers sync.WaitGroup
	end := time.Now().Add(8 * time.Second)
	for i := range late * devices {
		device := i / late
		callers.Go(func() {
			time.Sleep(time.Duration(device) * methodTakes / devices) // the devices are at different points of a method
			for time.Now().Before(end) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				_, err := work(ctx, cluster.App(i%late), fmt.Sprint(device), device)
				cancel()
				if err != nil {
					t.Errorf("device %d: %v", device, err)
					return
				}
			}
		})
	}
	time.Sleep(time.Second)
	conns[1].CutOff(time.Now().Add(outage))
	must(t, cluster.Restart(late))
	callers.Wait()
}

// A transaction waits for the lock of a busy entity when its node loses the ring lease. The next owner may start
// the entity once the margin has passed, so the wait must not keep the old instance alive.
func TestAWaitForALockEndsWithTheRingLease(t *testing.T) {
	for after := 1500 * time.Millisecond; after < 2600*time.Millisecond; after += 100 * time.Millisecond {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { cutOffAWaitingTransaction(t, after) })
		})
	}
}

func cutOffAWaitingTransaction(t *testing.T, after time.Duration) {
	const lease, busyFor = 3 * time.Second, 8 * time.Second
	t.Cleanup(func() { time.Sleep(busyFor) })
	var payers atomic.Int32
	typ := entity.Stored[int]("account")
	add := entity.Method(typ, "add", func(n *int, _ entity.Ctx, _ entity.None) (int, error) {
		*n++
		return *n, nil
	})
	hold := entity.Transaction(typ, "hold", func(n *int, _ entity.Ctx, takes time.Duration) (int, error) {
		time.Sleep(takes)
		return *n, nil
	})
	pay := entity.Transaction(typ, "pay", func(n *int, c entity.Ctx, to string) (int, error) {
		*n--
		return add(c, typ.From(c), to, entity.None{})
	})
	entity.OnActivate(typ, func(_ *int, c entity.Ctx) (func(), error) {
		if c.ID() != "payer" {
			return nil, nil
		}
		payers.Add(1)
		return func() { payers.Add(-1) }, nil
	})
	var conn *faulty.Conn
	client := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
		return typ.Join(n, entity.Sharding{Shards: 1, Ring: &shard.Ring{}})
	}, func(_ int, c *troupe.Config) {
		conn = faulty.New(1).Connect(func() {})
		c.Store = conn.Store()
	}).App(0)
	_, err := add(t.Context(), client, "payer", entity.None{})
	must(t, err)
	_, err = add(t.Context(), client, "busy", entity.None{})
	must(t, err)
	conn.CutOff(time.Now().Add(lease + time.Second))
	time.AfterFunc(lease, func() {
		if payers.Load() != 0 {
			t.Error("the payer is still active after its node's lease has expired")
		}
	})
	time.Sleep(after)
	go func() { _, _ = hold(t.Context(), client, "busy", busyFor) }() // it only occupies the lock
	time.Sleep(10 * time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = pay(entity.WithKey(ctx, "rent"), client, "payer", "busy")
	must(t, err)
	if n, err := add(t.Context(), client, "payer", entity.None{}); n != 1 || err != nil {
		t.Errorf("the payer has %d, %v after two additions and one payment", n, err)
	}
}

// A forced handoff cancels the payer while its timer's transaction waits for a lock. Nobody would repeat that
// transaction, and its method ignores the cancellation, so it must still commit.
func TestATimersTransactionOutlastsAForcedHandoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := entity.Stored[int]("account")
		add := entity.Method(typ, "add", func(n *int, _ entity.Ctx, by int) (int, error) {
			*n += by
			return *n, nil
		})
		hold := entity.Transaction(typ, "hold", func(n *int, _ entity.Ctx, takes time.Duration) (int, error) {
			time.Sleep(takes)
			return *n, nil
		})
		pay := entity.Transaction(typ, "pay", func(n *int, c entity.Ctx, to string) (int, error) {
			*n--
			return add(context.WithoutCancel(c), typ.From(c), to, 1)
		})
		paySoon := entity.Method(typ, "pay-soon", func(n *int, c entity.Ctx, to string) (int, error) {
			pay.After(c, "pay", time.Millisecond, to)
			return *n, nil
		})
		db := faulty.New(1)
		cluster := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[int], error) {
			return typ.Join(n, entity.Sharding{Shards: 8, Ring: &shard.Ring{}, HandOffTimeout: 100 * time.Millisecond})
		}, func(_ int, c *troupe.Config) { c.Store = db.Connect(func() {}).Store() })
		time.Sleep(15 * time.Second)
		client := cluster.App(0)
		accountOn := func(node int, prefix string) string {
			for i := 0; ; i++ {
				id := fmt.Sprint(prefix, i)
				_, err := add(t.Context(), client, id, 0)
				must(t, err)
				if home, _ := client.Region().Home(client.Region().ShardOf(id)); cluster.Index(home) == node {
					return id
				}
			}
		}
		payee, payer := accountOn(0, "a"), accountOn(1, "z")

		go func() { _, _ = hold(t.Context(), client, payee, 900*time.Millisecond) }() // it only occupies the lock
		time.Sleep(10 * time.Millisecond)
		_, err := paySoon(t.Context(), client, payer, payee)
		must(t, err)
		time.Sleep(100 * time.Millisecond)
		must(t, cluster.Leave(1))
		time.Sleep(time.Minute)
		if n, err := add(t.Context(), client, payee, 0); n != 1 || err != nil {
			t.Errorf("the payee has %d, %v, want 1", n, err)
		}
	})
}
