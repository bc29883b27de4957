package listing

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// markers is a store whose runs have all failed, one each second. Their cursors are gap apart.
type markers struct {
	*store.Memory
	count, first, gap int64
	queries           int
}

func (m *markers) Pending(_ context.Context, _ string, after driver.Position, _ int64, limit int) (page []driver.Message, _ error) {
	m.queries++
	from := int64(0)
	if after.ID >= m.first {
		from = (after.ID-m.first)/m.gap + 1
	}
	for i := from; i < m.count && len(page) < limit; i++ {
		page = append(page, driver.Message{Position: driver.Position{ID: m.first + i*m.gap}, Type: "workflow.pay", Entity: fmt.Sprint(i), Sent: (i + 1) * 1e6})
	}
	return page, nil
}

func (m *markers) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	return m.Pending(ctx, cluster, after, 0, limit)
}

type nodeWith struct {
	work.Node
	db store.Store
}

func (nodeWith) Name() string         { return "shop" }
func (n nodeWith) Store() store.Store { return n.db }

func (nodeWith) Component(_ any, create func() any) any { return create() }

func TestTheNewestOfAMillionRunsTakeFewQueries(t *testing.T) {
	const million = 1_000_000
	for _, ids := range [][2]int64{{1, 1}, {5000, 37}, {1 << 60, 1 << 30}} {
		for _, c := range []struct {
			name             string
			count            int64
			within           Range
			from, want, take int
		}{
			{"newest", million, Range{}, million - 1, 100, 100},
			{"cursor", million, Range{Before: ids[0] + 5000*ids[1]}, 4999, 100, 100},
			{"times", million, Range{Since: time.Unix(500_001, 0), Until: time.Unix(500_301, 0)}, 500_299, 300, million},
			{"all of a few", 1000, Range{}, 999, 1000, million},
		} {
			db, found := &markers{count: c.count, first: ids[0], gap: ids[1]}, 0
			c.within.Statuses = []runlog.Status{runlog.StatusFailed}
			for e, err := range Of(nodeWith{db: db}, "pay").Newest(t.Context(), c.within) {
				if err == nil && !c.within.Has(e) {
					continue
				}
				if e.ID != fmt.Sprint(c.from-found) {
					t.Fatalf("%s with cursors %v: got run %q and error %v, want run %d", c.name, ids, e.ID, err, c.from-found)
				}
				found++
				if found == c.take {
					break
				}
			}
			if found != c.want || db.queries > 50 {
				t.Errorf("%s with cursors %v: %d runs in %d queries, want %d in at most 50", c.name, ids, found, db.queries, c.want)
			}
		}
	}
}
