//go:build full || acceptance

package swarm

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// During a deployment that adopts encryption, node 1 encrypts its requests, and node 0 hosts their recipients.
func TestAnOwnerThatDoesNotEncryptRecognizesEncryptedRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, signal := store.NewMemory(), workflow.NewSignal[string]("signal")
		keys := cipher{&app{simulation: new(simulation), process: new(process)}}
		cluster := troupetest.New(t, 2, func(n *troupe.Node) (map[string]func(string) error, error) {
			codec, sharding := keyring{keys, n.ID().Address.Port%2 == 1}, entity.Sharding{Shards: 1, Role: "old"}
			typ := entity.Stored[Record]("record", entity.Codec(codec))
			add := entity.Method(typ, "add", (*Record).add)
			records, joinErr := typ.Join(n, sharding)
			runs, err := workflow.New("flow", func(w workflow.Ctx, input string) (none, error) {
				if input != "" {
					return none{}, workflow.Continue(w, "")
				}
				return none{}, workflow.Sleep(w, "sleep", time.Hour)
			}, workflow.Codec(codec)).Join(n, sharding)
			keyed := entity.WithKey(t.Context(), "key")
			return map[string]func(string) error{
				"call":        func(v string) error { _, err := add(keyed, records, "a", v); return err },
				"Start":       func(v string) error { return runs.Start(t.Context(), "a", v) },
				"Send":        func(v string) error { return signal.Send(keyed, runs, "a", v) },
				"SendOrStart": func(v string) error { return signal.SendOrStart(keyed, runs, "b", "", v) },
			}, errors.Join(joinErr, err)
		}, func(i int, c *troupe.Config) { c.Store, c.Roles = db, [][]string{{"old"}, nil}[i] })
		for _, name := range []string{"call", "Start", "Send", "SendOrStart"} {
			for attempt, node := range []int{1, 1, 0} {
				if err := cluster.App(node)[name]("same"); err != nil {
					t.Errorf("%s, attempt %d: %v", name, attempt, err)
				}
				time.Sleep(time.Second)
			}
			if err := cluster.App(1)[name]("other"); entity.OutcomeOf(err) != entity.Rejected {
				t.Errorf("%s with another value: got %v, want a rejection", name, err)
			}
		}
	})
}

// A node that is still joining takes a confirmation, and a colleague restarts the run before that node can reach it.
func TestAJoiningNodeChangesARunOnlyAsItWasPreviewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLifetime(t, 0, map[string]bool{"orders": true, "ring": false, "callOnly": false})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		l.ctx, l.orders = ctx, []*order{{id: "a"}}
		cluster := troupetest.New(t, 2, l.setup, l.configure)
		if err := errors.Join(cluster.Leave(1), cluster.App(0).shop.runs.Start(ctx, "a", "a")); err != nil {
			t.Fatal(err)
		}
		cluster.Partition(1)
		l.clients.Go(func() { _ = cluster.Restart(1) })
		time.Sleep(2 * time.Second)
		restart := func(node int, more string, into any) int {
			return cluster.App(node).shop.operate("a", http.MethodPut, "/workflows/checkout/run?id=a", "operation=Restart&from=charge&"+more, into)
		}
		var shown preview
		var late int
		restart(0, "dryRun=true", &shown)
		l.clients.Go(func() { late = restart(1, "revision="+shown.Revision, nil) })
		time.Sleep(100 * time.Millisecond)
		first := restart(0, "revision="+shown.Revision, nil)
		time.Sleep(time.Second)
		cluster.Heal()
		l.clients.Wait()
		cluster.Close()
		time.Sleep(time.Minute)
		if charges := l.balance("a", "charge").made; first != http.StatusOK || late != http.StatusPreconditionFailed || charges != 2 {
			t.Errorf("got the statuses %d and %d and %d charges, want 200, 412 and 2", first, late, charges)
		}
	})
}

// A lateEnqueuer fails its second batch of messages, and carries it out a minute later.
type lateEnqueuer struct {
	*store.Memory
	calls atomic.Int64
}

func (s *lateEnqueuer) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	call := s.calls.Add(1)
	if call != 2 {
		return s.Memory.Enqueue(ctx, b)
	}
	time.AfterFunc(time.Minute, func() { _ = s.Memory.Enqueue(context.Background(), b) })
	return store.ErrUnknown
}

// The repeat of a send meets a full inbox, and the first attempt arrives when there is room again.
func TestASendThatMayArriveLateIsNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, typ := &lateEnqueuer{Memory: store.NewMemory()}, entity.Stored[Record]("record", entity.Backlog(1))
		var handled atomic.Int64
		pay := entity.Method(typ, "pay", func(*Record, entity.Ctx, string) (none, error) {
			time.Sleep(time.Second)
			handled.Add(1)
			return none{}, nil
		})
		join := func(n *troupe.Node) (*entity.Client[Record], error) { return typ.Join(n) }
		client := troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		var got []entity.Outcome
		for range 3 {
			got = append(got, entity.OutcomeOf(pay.SendDurable(t.Context(), client, "a", "")))
		}
		time.Sleep(2 * time.Minute)
		if want := []entity.Outcome{entity.Succeeded, entity.Succeeded, entity.NotHandled}; !slices.Equal(got, want) || handled.Load() != 2 {
			t.Errorf("got %v and %d payments, want %v and 2", got, handled.Load(), want)
		}
	})
}
