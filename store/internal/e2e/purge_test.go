//go:build full || acceptance

package e2e

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A lives is a type whose entities are deleted and created again while they are purged.
type lives struct {
	client *entity.Client[int]
	add    entity.Op[int, int, [2]int64] // returns the sum and Seq before it; -1 deletes
}

func joinLives(t *testing.T, db store.Store, name string, sourced bool) (l lives, r driver.TypeID) {
	typ := entity.Stored[int](name, entity.Purge(), entity.Changes())
	if sourced {
		typ = entity.EventSourced(name, func(sum *int, e any) { *sum += e.(int) }, entity.Event[int]("added"), entity.Purge())
	}
	l.add = entity.Method(typ, "add", func(sum *int, c entity.Ctx, n int) ([2]int64, error) {
		before := [2]int64{int64(*sum), c.Seq()}
		if n < 0 {
			c.Delete()
		} else if sourced {
			c.Emit(n)
		} else {
			*sum += n
		}
		return before, nil
	})
	client, err := typ.Join(startNode(t, db), entity.Sharding{Shards: 4, Idle: 20 * time.Millisecond})
	must(t, err)
	l.client = client
	return l, client.Feed().Ring()
}

// live checks each state and sequence number of one entity. It pauses for long enough to be purged,
// and sometimes to be passivated.
func (l lives) live(t *testing.T, id string, random *rand.Rand) {
	last := int64(0)
	for range 12 {
		for sum, n := range []int{1, 1, -1} {
			got, err := l.add(t.Context(), l.client, id, n)
			if err != nil || got[0] != int64(sum) || sum > 0 && got[1] <= last {
				t.Errorf("%s has sum and Seq %v, %v; want %d and above %d", id, got, err, sum, last)
				return
			}
			last = max(last, got[1])
			time.Sleep(time.Duration(random.IntN(2)*random.IntN(80)) * time.Millisecond)
		}
		last++ // the deletion
	}
}

func TestPurgeRacesCommitsAndLoads(t *testing.T) {
	for name, sourced := range map[string]bool{"stored": false, "sourced": true} {
		t.Run(name, func(t *testing.T) {
			onEveryStore(t, func(t *testing.T, db store.Store) {
				l, ring := joinLives(t, db, name, sourced)
				var callers sync.WaitGroup
				var done atomic.Bool
				for i, id := range accounts(8) {
					callers.Go(func() { l.live(t, id, rand.New(rand.NewPCG(1, uint64(i)))) })
				}
				go func() { callers.Wait(); done.Store(true) }()
				total := 0
				for ; !done.Load(); time.Sleep(2 * time.Millisecond) {
					_, purged, _ := db.Purge(t.Context(), ring, "", 100, time.Now().Add(2*time.Hour)) // it may give way to a commit
					total += purged
				}
				_, _, err := db.Purge(t.Context(), ring, "", 100, time.Now().Add(2*time.Hour))
				must(t, err)
				if left, err := db.Entities(t.Context(), ring, "", 100); total == 0 || len(left) > 0 || err != nil {
					t.Errorf("%d entities were purged during the calls, and %v are left: %v", total, left, err)
				}
			})
		})
	}
}
