//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A scannedStore counts the rows that scans for due messages read.
type scannedStore struct {
	*store.Memory
	rows atomic.Int64
}

func (s *scannedStore) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	page, err := s.Memory.Pending(ctx, cluster, after, until, limit)
	s.rows.Add(int64(len(page)))
	return page, err
}

func TestOverdueMessagesOfADroppedTypeAreNotReadAgain(t *testing.T) {
	inBubble(t, func(a *app) {
		kept, dropped := entity.Stored[int]("kept"), entity.Stored[int]("dropped")
		var rung atomic.Int64
		ring := entity.Method(dropped, "ring", func(*int, entity.Ctx, int) (int, error) { rung.Add(1); return 0, nil })
		db, types := &scannedStore{Memory: store.NewMemory()}, []entity.Joinable{kept, dropped}
		c := troupetest.New(a.t, 6, func(n *troupe.Node) (context.Context, error) {
			return entity.Join(a.t.Context(), n, entity.Sharding{Shards: 6}, types...)
		}, func(_ int, c *troupe.Config) { c.Store = db })
		deploy := func(release ...entity.Joinable) {
			types = release
			for i := range 6 {
				a.is(c.Leave(i), nil)
				a.is(c.Restart(i), nil)
			}
		}
		due := time.Now().Add(3 * time.Minute)
		for i := range 1000 {
			a.is(ring.SendAt(c.App(0), dropped.From(c.App(0)), fmt.Sprint(i), due, 0), nil)
		}
		deploy(kept)
		time.Sleep(time.Until(due) + 2*time.Minute)
		db.rows.Store(0)
		time.Sleep(2 * time.Minute)
		a.t.Logf("the nodes have read %d rows in two minutes", db.rows.Load())
		if db.rows.Load() > 2900 {
			a.t.Error("want at most 2,900")
		}
		deploy(kept, dropped)
		time.Sleep(time.Minute)
		a.equal(rung.Load(), 1000)
	})
}
