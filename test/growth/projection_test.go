//go:build full || acceptance

package growth

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

var (
	balances = entity.Stored[int]("balance", entity.Changes())
	deposit  = entity.Method(balances, "deposit", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
)

// A bank has three nodes. Node 0 runs the workers of a projection, and node 2 hosts the accounts in the default number of shards.
type bank struct {
	*troupetest.Cluster[*entity.Client[int]]
	t         *testing.T
	projected atomic.Int64
}

// idleBank returns a bank whose accounts have been projected. Only the first joiners of its nodes join the projection.
func idleBank(t *testing.T, open func() store.Store, accounts, joiners int, options ...troupetest.Option) *bank {
	b := &bank{t: t}
	join := func(n *troupe.Node) (*entity.Client[int], error) {
		return balances.Join(n, entity.Sharding{Role: "node2"})
	}
	configure := func(i int, c *troupe.Config) { c.Store, c.Roles = open(), []string{fmt.Sprint("node", i)} }
	b.Cluster = troupetest.New(t, 3, join, append([]troupetest.Option{configure}, options...)...)
	for i := range joiners {
		b.project(i)
	}
	concurrently(t, accounts, func(i int) error {
		_, err := deposit(t.Context(), b.App(2), fmt.Sprint(i), 1)
		return err
	})
	time.Sleep(15 * time.Second)
	if n := b.projected.Load(); n != int64(accounts) {
		t.Fatalf("%d events are projected, want %d", n, accounts)
	}
	return b
}

func (b *bank) project(node int) {
	count := projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
		b.projected.Add(int64(len(events)))
		return nil
	}, nil)
	_, err := projection.Join(b.Node(node), b.App(node), projection.Config{Name: "totals", Role: "node0", Handler: count})
	check(b.t, err)
}

// expectEvent makes one deposit, and fails unless that is projected by the time that wait returns.
func (b *bank) expectEvent(wait func()) {
	b.t.Helper()
	b.projected.Store(0)
	_, err := deposit(b.t.Context(), b.App(2), "0", 1)
	check(b.t, err)
	wait()
	if n := b.projected.Load(); n != 1 {
		b.t.Errorf("%d events are projected, want 1", n)
	}
}

func twoPolls() { time.Sleep(2500 * time.Millisecond) }

func TestIdleProjectionReadsFewBuffers(t *testing.T) {
	d := newDatabase(t)
	synctest.Test(t, func(t *testing.T) {
		b := idleBank(t, func() store.Store { return d.open(t) }, 3000, 3)
		defer b.Close()
		alone := d.measure(t, idleMinute).buffers / 60
		d.beginBackup(t)
		b.expectEvent(twoPolls)
		time.Sleep(70 * time.Second) // until node 1, which has no part in that event, has seen it too
		if beside := d.measure(t, idleMinute).buffers / 60; max(alone, beside) >= 500 {
			t.Errorf("the cluster reads %d buffers a second, and %d beside a backup; want under 500", alone, beside)
		}
	})
}

func TestIdleProjectionIsPromptWithoutAWakeUp(t *testing.T) {
	for name, c := range map[string]struct {
		joiners int
		test    func(*bank, *meteredStore)
	}{
		"the host has not joined it": {joiners: 2, test: func(b *bank, db *meteredStore) {
			b.expectEvent(twoPolls)
			b.project(2)
			time.Sleep(10 * time.Second)
			atMost(b.t, 3, "polls in a minute once all have joined", &db.polls, idleMinute)
		}},
		"the network loses it": {joiners: 3, test: func(b *bank, _ *meteredStore) {
			b.Partition(2)
			b.expectEvent(func() { time.Sleep(time.Second); b.Heal(); twoPolls() })
		}},
		"the host crashes before it is sent": {joiners: 3, test: func(b *bank, _ *meteredStore) {
			b.Partition(2)
			b.expectEvent(func() { b.Kill(2); time.Sleep(8 * time.Second) }) // the failure must be detected first
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := &meteredStore{Memory: store.NewMemory()}
				c.test(idleBank(t, func() store.Store { return db }, 700, c.joiners), db)
			})
		})
	}
}

// A lockedStore fails all commits while it is locked.
type lockedStore struct {
	*store.Memory
	locked atomic.Bool
}

func (s *lockedStore) Commit(ctx context.Context, b driver.Batch) error {
	if s.locked.Load() {
		return store.ErrUnknown
	}
	return s.Memory.Commit(ctx, b)
}

func TestCommitThatIsDelayedDuringAMoveWakesTheProjection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &lockedStore{Memory: store.NewMemory()}
		allHost := func(_ int, c *troupe.Config) { c.Roles = []string{"node0", "node2"} }
		b := idleBank(t, func() store.Store { return db }, 700, 3, allHost)
		db.locked.Store(true)
		ctx, cancel := context.WithTimeout(entity.WithKey(t.Context(), "key"), time.Second)
		defer cancel()
		if _, err := deposit(ctx, b.App(2), "0", 1); err == nil {
			t.Fatal("the call succeeds without the store's answer")
		}
		region := b.App(2).Region()
		home, _ := region.Home(region.ShardOf("0"))
		check(t, region.Move(t.Context(), region.ShardOf("0"), b.Address((b.Index(home)+1)%b.Size())))
		time.Sleep(2 * time.Minute)
		db.locked.Store(false)
		time.Sleep(10 * time.Second)
		if n := b.projected.Load(); n != 701 {
			t.Errorf("%d events are projected, want 701", n)
		}
	})
}
