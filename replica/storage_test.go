package replica_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
	"github.com/troupe-go/troupe/transport"
)

func TestDurableKeysOnPostgreSQL(t *testing.T) {
	db, err := postgres.Open(t.Context(), postgres.Config{URL: postgrestest.New(t).URL()})
	check(t, err)
	defer db.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// Each node has a network of its own, so only the store connects them.
	start := func(port int) (*troupe.Node, counter) {
		n, err := troupe.Start(ctx, troupe.Config{
			Listen: fmt.Sprint("127.0.0.1:", port), Transport: transport.NewMemory(), Store: db, Log: slog.New(slog.DiscardHandler),
		})
		check(t, err)
		return n, open[crdt.GCounter](t, n, "it's; ünïcode", replica.Durable())
	}
	var writes sync.WaitGroup
	for i := range 3 {
		n, k := start(1 + i)
		defer n.Kill()
		for range 100 {
			writes.Go(func() { check(t, k.Update(ctx, replica.Local, increment)) })
		}
	}
	writes.Wait()
	n, k := start(4)
	defer n.Kill()
	wantCount(t, k, replica.Local, 300)
}

// A stalledStore blocks writes while stalled is set.
type stalledStore struct {
	store.Store
	stalled atomic.Bool
}

func (s *stalledStore) Put(ctx context.Context, t store.Tenure, key string, at store.Revision, value []byte) (store.Revision, error) {
	if s.stalled.Load() {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	return s.Store.Put(ctx, t, key, at, value)
}

func TestDurableWriteWhileTheStoreStalls(t *testing.T) {
	db := &stalledStore{Store: store.NewMemory()}
	inCluster(t, 1, func(t *testing.T, c cluster) {
		k := open[crdt.GCounter](t, c.Node(0), "kept", replica.Durable())
		db.stalled.Store(true)
		time.AfterFunc(time.Second, func() {
			if waits := fmt.Sprint(replica.Waits(c.Node(0))); !strings.Contains(waits, "waits for the store") {
				t.Errorf("waits = %s", waits)
			}
		})
		wantError(t, k.Update(t.Context(), replica.Local, increment), replica.ErrUnconfirmed, "store")
		db.stalled.Store(false)
		check(t, k.Update(t.Context(), replica.Local, func(_ *crdt.Writer, v crdt.GCounter) crdt.GCounter { return v }))
		check(t, c.Restart(0))
		wantCount(t, open[crdt.GCounter](t, c.Node(0), "kept", replica.Durable()), replica.Local, 1)
	}, func(_ int, c *troupe.Config) { c.Store = db })
}
