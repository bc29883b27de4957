//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

const maxRows = 10

// A narrowStore refuses a write with too many events, as Cassandra does.
type narrowStore struct{ *store.Memory }

func commitIfNarrow(ctx context.Context, b store.Batch, commit func(context.Context, store.Batch) error) error {
	time.Sleep(time.Millisecond)
	for i, w := range b.Writes {
		if len(w.Events) > maxRows {
			return store.Refusals{i: fmt.Errorf("%w: too many rows", store.ErrBadArgument)}
		}
	}
	return commit(ctx, b)
}

func (s narrowStore) Commit(ctx context.Context, b store.Batch) error {
	return commitIfNarrow(ctx, b, s.Memory.Commit)
}

func (s narrowStore) CommitAll(ctx context.Context, b store.Batch) error {
	return commitIfNarrow(ctx, b, s.Memory.CommitAll)
}

type ticked struct{}

var (
	meters  = entity.EventSourced("meter", func(n *int, _ any) { *n++ }, entity.Event[ticked]("ticked"))
	reading = entity.View(meters, "reading", func(n *int, _ entity.None) (int, error) { return *n, nil })

	tick       = entity.Method(meters, "tick", tickTimes)
	tickAtomic = entity.Transaction(meters, "tickAtomic", tickTimes)
	tickOther  = entity.Transaction(meters, "tickOther", func(_ *int, c entity.Ctx, times int) (int, error) {
		c.Emit(ticked{})
		return tick(c, meters.From(c), "other", times)
	})
	tickInRun = workflow.New("tick", func(w workflow.Ctx, times int) (int, error) { return workflow.Call(w, "tick", tick, "a", times) })
)

func tickTimes(n *int, c entity.Ctx, times int) (int, error) {
	for range times {
		c.Emit(ticked{})
	}
	return *n, nil
}

func withMeters(t *testing.T, f func(s lockers, ctx context.Context, to *entity.Client[int])) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := narrowStore{store.NewMemory()}
		c := troupetest.New(t, 2, func(n *troupe.Node) (a parcelNode, err error) {
			if a.ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 4}, meters, tickInRun); err == nil {
				a.Handler, err = manage.Handler(n, manage.Options{})
			}
			return a, err
		}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
		ctx, cancel := context.WithTimeout(c.App(0).ctx, time.Minute)
		defer cancel()
		f(lockers{c, t}, ctx, meters.From(ctx))
	})
}

// The other messages fit one by one, but not if they share a write.
func TestAMessageWhoseWriteIsRefusedBlocksNoOther(t *testing.T) {
	for name, op := range map[string]entity.Op[int, int, int]{"method": tick, "transaction": tickAtomic} {
		t.Run(name, func(t *testing.T) {
			withMeters(t, func(s lockers, ctx context.Context, to *entity.Client[int]) {
				due := time.Now().Add(time.Second)
				for _, times := range []int{6, 6, 6, maxRows + 1, 6, 6, 6} {
					succeed(s.t, op.SendAt(ctx, to, "a", due, times))
				}
				time.Sleep(30 * time.Second)
				if n, err := reading(ctx, to, "a", entity.None{}); n != 36 {
					s.t.Errorf("the meter shows %d, %v; want 36", n, err)
				}
				s.want(overviewPath, `"type":"meter","pending":0,"deadLetters":1\b`, true)
			})
		})
	}
}

func TestACallerLearnsThatItsWriteIsRefused(t *testing.T) {
	inRun := func(ctx context.Context, _ *entity.Client[int], id string, times int) (int, error) {
		if err := tickInRun.From(ctx).Start(ctx, id, times); err != nil {
			return 0, err
		}
		return tickInRun.From(ctx).Result(ctx, id)
	}
	for name, op := range map[string]entity.Op[int, int, int]{
		"call": tick, "durable call": tick.CallDurable, "run": inRun,
		"transaction": tickAtomic, "durable transaction": tickAtomic.CallDurable, "participant": tickOther,
	} {
		t.Run(name, func(t *testing.T) {
			withMeters(t, func(s lockers, ctx context.Context, to *entity.Client[int]) {
				entities := max(1, map[string]int{"run": 12, "participant": 12}[name]) // these all call one other entity
				var callers sync.WaitGroup
				for i := range 12 {
					callers.Go(func() {
						isRefused := i%4 == 3
						_, err := op(ctx, to, fmt.Sprint(i%entities), map[bool]int{false: 6, true: maxRows + 1}[isRefused])
						if isRefused != (err != nil) || isRefused != errors.Is(err, store.ErrBadArgument) || errors.Is(err, context.DeadlineExceeded) {
							s.t.Errorf("call %d: %v", i, err)
						}
					})
				}
				callers.Wait()
			})
		})
	}
}
