//go:build acceptance

package cassandra_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/troupetest"
)

const accounts = 3 // of each type

type credited struct{ Cents int }

var (
	purses  = entity.Stored[int]("purse")
	ledgers = entity.EventSourced("ledger", func(cents *int, e any) { *cents += e.(credited).Cents }, entity.Event[credited]("credited"))
	fill    = entity.Method(purses, "fill", func(cents *int, _ entity.Ctx, n int) (int, error) { *cents += n; return *cents, nil })
	credit  = entity.Method(ledgers, "credit", func(cents *int, c entity.Ctx, n int) (int, error) {
		if n == 0 {
			return *cents, nil
		}
		c.Emit(credited{n})
		return *cents, fill.SendDurable(c, purses.On(c), "receipts", 1)
	})
	transfer = entity.Transaction(purses, "transfer", func(cents *int, c entity.Ctx, h hop) (int, error) {
		*cents -= h.N
		return credit(c, ledgers.On(c), h.To, h.N)
	})
	audit = entity.Transaction(purses, "audit", func(_ *int, c entity.Ctx, _ int) (all [2 * accounts]int, err error) {
		for i := 0; i < accounts && err == nil; i++ {
			all[i], err = fill(c, purses.On(c), fmt.Sprint(i), 0)
			if err == nil {
				all[accounts+i], err = credit(c, ledgers.On(c), fmt.Sprint(i), 0)
			}
		}
		return all, err
	})
)

type bank struct {
	*troupetest.Cluster[*entity.Client[int]]
	t      *testing.T
	events *eventCheck
	lost   atomic.Int32 // percent of the store's writes
}

func (k keyspace) newBank(t *testing.T, nodes int, options ...troupetest.Option) *bank {
	b, name, sharding := &bank{t: t, events: newEventCheck(t)}, rand.Text(), entity.Sharding{Shards: 3}
	b.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (*entity.Client[int], error) {
		must(projection.Join(n, must(ledgers.Join(n, sharding)), b.events.config("credits")))
		return purses.Join(n, sharding)
	}, append(options, func(_ int, cfg *troupe.Config) {
		cfg.Name, cfg.Log = name, slog.New(slog.DiscardHandler)
		cfg.Store = k.openFaulty(t, func(request []byte) servertest.Fault { return servertest.FailPercent(int(b.lost.Load()))(request) })
	})...)
	return b
}

// call repeats a call under one key until it succeeds.
func (b *bank) call(f func(context.Context) error) {
	keyed := entity.WithKey(b.t.Context(), rand.Text())
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(keyed, 5*time.Second)
		err := f(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Since(began) > 3*time.Minute {
			b.t.Error(err)
			return
		}
	}
}

func (b *bank) transfer(from, to, cents int) {
	b.call(func(ctx context.Context) error {
		_, err := transfer(ctx, b.App(0), fmt.Sprint(from), hop{fmt.Sprint(to), cents})
		return err
	})
}

func (b *bank) audit() (balances [2 * accounts]int) {
	b.call(func(ctx context.Context) (err error) {
		balances, err = audit(ctx, b.App(0), "auditor", 0)
		return err
	})
	sum := 0
	for _, cents := range balances {
		sum += cents
	}
	if sum != 0 {
		b.t.Errorf("the balances %v add up to %d, want 0", balances, sum)
	}
	return balances
}

// transfers runs while nodes are killed and 3 % of the store's writes or their answers are lost.
func (k keyspace) transfers(t *testing.T) {
	b := k.newBank(t, 3)
	b.lost.Store(3)
	var want [2 * accounts]atomic.Int64
	var done atomic.Int64
	var stop atomic.Bool
	var clients sync.WaitGroup
	halt := func() { stop.Store(true); clients.Wait() }
	defer halt()
	for from := range accounts {
		clients.Go(func() {
			for n := 1; !stop.Load(); n++ {
				to := (from + n) % accounts
				b.transfer(from, to, n)
				want[from].Add(int64(-n))
				want[accounts+to].Add(int64(n))
				done.Add(1)
				if n%accounts == 0 {
					b.audit()
				}
			}
		})
	}
	progress := func() {
		before := done.Load()
		for n := range int64(size(10, 50)) {
			eventually(t, "another transfer", true, func() any { return done.Load() > before+n })
		}
	}
	for round := range size(1, 4) {
		progress()
		b.Kill(1 + round%2)
		must(0, b.Restart(1+round%2))
	}
	progress()
	halt()
	b.lost.Store(0)
	eventually(t, "projected events", done.Load(), b.events.count)
	eventually(t, "receipts", fmt.Sprint(done.Load(), nil), func() any { return fmt.Sprint(fill(t.Context(), b.App(0), "receipts", 0)) })
	for i, got := range b.audit() {
		if int64(got) != want[i].Load() {
			t.Errorf("account %d has %d, want %d", i, got, want[i].Load())
		}
	}
	t.Log(done.Load(), "transfers")
}
