//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A failingReader fails a number of reads of invoices, and no write.
type failingReader struct {
	*store.Memory
	reminders, receives atomic.Int32
}

func (s *failingReader) Reminders(ctx context.Context, r driver.TypeID, id, from string, limit int) ([]driver.Message, error) {
	if r.Type == "invoice" && s.reminders.Add(-1) >= 0 {
		return nil, store.ErrUnknown
	}
	return s.Memory.Reminders(ctx, r, id, from, limit)
}

func (s *failingReader) Receive(ctx context.Context, r driver.TypeID, ids []string, now int64) ([]driver.MessagePage, error) {
	if r.Type == "invoice" && s.receives.Add(-1) >= 0 {
		return nil, store.ErrUnknown
	}
	return s.Memory.Receive(ctx, r, ids, now)
}

func TestAFailedReadOfTheInboxUsesNoAttempt(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"task", "reminder", "slow call", "outage elsewhere"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { payDespiteFailedReads(t, way) })
		})
	}
}

func payDespiteFailedReads(t *testing.T, way string) {
	db := &failingReader{Memory: store.NewMemory()}
	invoices := entity.Stored[int]("invoice", entity.Attempts(1))
	charge := entity.NewTask[int, int]("charge")
	payments := entity.Method(invoices, "payments", func(n *int, _ entity.Ctx, _ int) (int, error) { return *n, nil })
	charged := entity.Method(invoices, "charged", func(n *int, _ entity.Ctx, _ entity.Result[int]) (entity.None, error) {
		*n++
		return entity.None{}, nil
	})
	var runs atomic.Int32
	pay := entity.Method(invoices, "pay", func(n *int, c entity.Ctx, _ int) (int, error) {
		isFirst := runs.Add(1) == 1
		switch {
		case way == "task":
			entity.Start(c, charge, 0, charged)
			return 0, nil
		case way == "reminder":
			payments.EnsureReminder(c, "review", deliver.Every(24*time.Hour), 0)
		case way == "slow call" && isFirst: // its caller has stored it by then
			time.Sleep(3 * time.Second)
			db.receives.Store(1)
		case isFirst: // the method's own failure uses an attempt
			return 0, store.ErrUnknown
		}
		*n++
		return 0, nil
	})
	c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
		sharding := entity.Sharding{Shards: 2}
		client, err := invoices.Join(n, sharding)
		return client, errors.Join(err, charge.Join(n, func(context.Context, int) (int, error) {
			time.Sleep(10 * time.Minute) // the invoice is passivated, and must read whether the task is open
			return 0, nil
		}, sharding))
	}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
	time.Sleep(5 * time.Second)
	if _, err := payments.CallDurable(t.Context(), c.App(0), "a", 0); err != nil {
		t.Fatal(err)
	}

	db.reminders.Store(3)
	_, err := pay.CallDurable(t.Context(), c.App(0).WithTimeout(time.Minute), "a", 0)
	time.Sleep(11 * time.Minute)
	want, wantErr := 1, error(nil)
	if way == "outage elsewhere" {
		want, wantErr = 0, deliver.ErrDeadLetter
	}
	if !errors.Is(err, wantErr) {
		t.Errorf("the call ends with %v, want %v", err, wantErr)
	}
	if n, err := payments(t.Context(), c.App(0), "a", 0); n != want || err != nil {
		t.Errorf("%d payments, %v; want %d", n, err, want)
	}
}
