package workflow_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

const (
	silenceLimit = 5 * time.Minute
	lateAfter    = 30 * time.Second
)

type Charger struct{ Alarms int }

// A Watch is the argument of the watchdog's reminder.
type Watch struct {
	Due      time.Time
	IsSecond bool
}

var (
	Chargers  = entity.Stored[Charger]("charger")
	Heartbeat entity.Op[Charger, entity.None, int]
	Silent    entity.Op[Charger, Watch, entity.None]
)

func init() {
	Heartbeat = entity.Method(Chargers, "heartbeat", (*Charger).Heartbeat)
	Silent = entity.Method(Chargers, "silent", (*Charger).Silent)
}

func (ch *Charger) Heartbeat(c entity.Ctx, _ entity.None) (alarms int, _ error) {
	setWatchdog(c, silenceLimit, false)
	return ch.Alarms, nil
}

func (ch *Charger) Silent(c entity.Ctx, w Watch) (entity.None, error) {
	switch {
	case time.Since(w.Due) > lateAfter: // no heartbeat could be stored either
		setWatchdog(c, silenceLimit, false)
	case !w.IsSecond: // if an outage delays this commit, the second reminder is late
		setWatchdog(c, time.Second, true)
	default:
		ch.Alarms++
	}
	return entity.None{}, nil
}

func setWatchdog(c entity.Ctx, after time.Duration, isSecond bool) {
	due := time.Now().Add(after)
	Silent.Remind(c, "watchdog", deliver.At(due), Watch{due, isSecond})
}

// Each heartbeat moves the watchdog's reminder, which raises an alarm only if it comes on time.
func Example_watchdog() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	chargers, err := Chargers.In(sandbox)
	check(err)
	fmt.Println(Heartbeat(context.Background(), chargers, "c5", entity.None{}))
	// Output: 0 <nil>
}

// A downStore refuses all commits while it is down.
type downStore struct {
	*store.Memory
	isDown atomic.Bool
}

func (s *downStore) Commit(ctx context.Context, b driver.Batch) error {
	if s.isDown.Load() {
		return context.DeadlineExceeded
	}
	return s.Memory.Commit(ctx, b)
}

func TestAnOutageDoesNotSetOffTheWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &downStore{Memory: store.NewMemory()}
		chargers := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[Charger], error) {
			return Chargers.Join(n, entity.Sharding{Shards: 4})
		}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) }).App(0)
		beat := func() int { return ok(Heartbeat(t.Context(), chargers, "c5", entity.None{})) }
		beat()
		db.isDown.Store(true)
		time.Sleep(10 * time.Minute)
		db.isDown.Store(false)
		time.Sleep(2 * time.Minute)
		equal(t, beat(), 0)
		time.Sleep(10 * time.Minute)
		equal(t, beat(), 1)
	})
}
