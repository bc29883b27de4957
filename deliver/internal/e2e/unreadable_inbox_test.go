//go:build full || acceptance

package e2e

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// An unreadableInbox fails to read any entity's messages while it is broken.
type unreadableInbox struct {
	*slowStore
	broken atomic.Bool
}

func (s *unreadableInbox) Receive(ctx context.Context, r driver.TypeID, ids []string, now int64) ([]driver.MessagePage, error) {
	if s.broken.Load() {
		return nil, store.ErrUnknown
	}
	return s.slowStore.Receive(ctx, r, ids, now)
}

// startOn starts one node on a wrapper of the application's store.
func (a *app) startOn(db store.Store) {
	a.Cluster = troupetest.New(a.t, 1, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) },
		func(_ int, c *troupe.Config) { c.Store = db })
	time.Sleep(5 * time.Second)
}
