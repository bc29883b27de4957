//go:build full || acceptance

package entity_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// versionsOutage fails the reads of the stored versions while it lasts.
type versionsOutage struct {
	*store.Memory
	lasts *atomic.Bool
}

func (o versionsOutage) List(ctx context.Context, s driver.Shard, after string, limit int) ([]driver.Entry, error) {
	if s.Type == "troupe.versions" && o.lasts.Load() {
		return nil, store.ErrUnknown
	}
	return o.Memory.List(ctx, s, after, limit)
}

// A repeat that another build has encoded is recognized through the stored versions.
func TestARepeatedMessageWaitsUntilItCanBeCompared(t *testing.T) {
	onSite(t, "", func(t *testing.T, s *site) {
		var outage atomic.Bool
		s.db = versionsOutage{store.NewMemory(), &outage}
		ctx := entity.WithKey(t.Context(), "k")
		declare := func(name string) (*entity.Type[int], entity.Op[int, int, int]) {
			typ := entity.Stored[int]("payments")
			return typ, entity.Method(typ, name, func(sum *int, _ entity.Ctx, n int) (int, error) {
				*sum += n
				return *sum, nil
			})
		}
		typ, pay := declare("pay")
		equal(t, ok(pay(ctx, deploy(s, typ), "a", 5)), 5)

		typ, charge := declare("charge")
		charge = charge.Alias("pay")
		client := deploy(s, typ)
		outage.Store(true)
		equal(t, charge.SendDurable(ctx, client, "a", 5), nil)
		time.Sleep(10 * time.Minute)
		outage.Store(false)
		time.Sleep(10 * time.Minute)

		equal(t, len(ok(deliver.DeadLetters(t.Context(), s.node, 0, 10))), 0)
		equal(t, ok(charge.CallDurable(t.Context(), client, "a", 1)), 6) // behind the repeat, which has changed nothing
	})
}
