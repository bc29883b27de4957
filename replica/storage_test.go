package replica_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A stalledStore blocks writes while stalled is set.
type stalledStore struct {
	store.Store
	stalled atomic.Bool
}

func (s *stalledStore) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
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
