// Ledger runs one of several generations of a program on the same database. Each checks what the
// earlier ones stored, and leaves the same kinds of data for the next. It must build with release 0.2.0.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

const (
	entities    = 10
	payments    = 5 // for each entity in each generation
	errDeclined = entity.Error("declined")
)

var (
	database   = flag.String("store", "", "a PostgreSQL or Cassandra URL, or an SQLite file")
	generation = flag.Int("generation", 1, "counts from 1")
	changed    = flag.Bool("changed", false, "add unset fields to the payments and the account's state")
	converted  = flag.Bool("converted", false, "the first generation ran on Cassandra without messages and projections")
)

type (
	payment struct {
		Cents int
		Note  string
	}
	newPayment struct {
		Coupon string
		Cents  int
		Note   string
	}
	account    struct{ Cents int }
	newAccount struct {
		Cents  int
		Closed time.Time
	}
	mailbox struct{ Messages, Reminders []int }
)

var (
	mailboxes = entity.Stored[mailbox]("mailbox")
	read      = entity.Method(mailboxes, "read", func(m *mailbox, _ entity.Ctx, _ entity.None) (mailbox, error) { return *m, nil })
	receive   = entity.Method(mailboxes, "receive", func(m *mailbox, _ entity.Ctx, from int) (int, error) { return later(&m.Messages, from) })
	ring      = entity.Method(mailboxes, "ring", func(m *mailbox, _ entity.Ctx, from int) (int, error) { return later(&m.Reminders, from) })
	remind    = entity.Method(mailboxes, "remind", func(_ *mailbox, c entity.Ctx, from int) (int, error) {
		ring.Remind(c, "next", deliver.After(0), from)
		return 0, nil
	})
)

// later leaves a message pending until the next generation.
func later(handled *[]int, from int) (int, error) {
	if from == *generation {
		return 0, entity.ErrTemporary
	}
	*handled = append(*handled, from)
	return 0, nil
}

func main() {
	flag.Parse()
	slog.SetLogLoggerLevel(slog.LevelError)
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	db := must(open(ctx))
	node := must(troupe.Start(ctx, troupe.Config{Name: "ledger", Store: db}))
	if *changed {
		checkAccounts(ctx, node, func(a *newAccount) *int { return &a.Cents }, func(n int) newPayment { return newPayment{Cents: n} })
	} else {
		checkAccounts(ctx, node, func(a *account) *int { return &a.Cents }, func(n int) payment { return payment{Cents: n} })
	}
	checkReplica(ctx, node)
	if !*converted {
		checkMailboxes(ctx, node)
	}
	check(node.Leave(ctx))
	check(db.Close())
}

func open(ctx context.Context) (store.Store, error) {
	switch {
	case strings.HasPrefix(*database, "postgres"):
		return postgres.Open(ctx, postgres.Config{URL: *database})
	case strings.HasPrefix(*database, "cassandra"):
		return cassandra.Open(ctx, cassandra.Config{URL: *database})
	}
	return sqlite.Open(ctx, sqlite.Config{Path: *database})
}

// checkAccounts repeats the payments of all generations. Only its own may take effect.
func checkAccounts[S, A any](ctx context.Context, node *troupe.Node, cents func(*S) *int, pay func(int) A) {
	sourced := entity.EventSourced("account", func(s *S, _ any) { *cents(s)++ },
		entity.Event[A]("paid"), entity.SnapshotEvery(2), entity.KeepEvents(1))
	emit := entity.Method(sourced, "pay", func(s *S, c entity.Ctx, a A) (int, error) {
		if fmt.Sprint(a) == fmt.Sprint(pay(-1)) {
			return 0, fmt.Errorf("%w in generation %d", errDeclined, *generation)
		}
		c.Emit(a)
		return *cents(s), nil
	})
	stored := entity.Stored[int]("counter")
	add := entity.Method(stored, "pay", func(n *int, _ entity.Ctx, _ A) (int, error) { *n++; return *n, nil })
	accounts, counters := must(sourced.Join(node)), must(stored.Join(node))

	var projected atomic.Int64
	var reader *projection.Projection
	if !*converted {
		reader = must(projection.Join(node, accounts, projection.Config{Name: "all", Handler: projection.AtLeastOnce(
			func(_ context.Context, events []projection.Event) error {
				projected.Add(int64(len(events)))
				return nil
			}, nil)}))
		check(reader.CatchUp(ctx))
	}
	for i := range entities {
		id := fmt.Sprint("é-", i)
		for n := 1; n <= payments**generation; n++ {
			keyed := entity.WithKey(ctx, fmt.Sprint("key-", n))
			equal("event-sourced balance", must(emit(keyed, accounts, id, pay(n))), n)
			equal("stored balance", must(add(keyed, counters, id, pay(n))), n)
		}
		_, err := emit(entity.WithKey(ctx, "declined"), accounts, id, pay(-1))
		equal("remembered error", []any{err, errors.Is(err, errDeclined)}, "[declined in generation 1 true]")
		_, err = emit(entity.WithKey(ctx, "key-1"), accounts, id, pay(2))
		equal("reused key", errors.Is(err, entity.ErrKeyReused), true)
	}
	if reader != nil {
		check(reader.CatchUp(ctx))
		equal("events after the stored offsets", projected.Load(), entities*payments)
	}
}

func checkReplica(ctx context.Context, node *troupe.Node) {
	runs := must(replica.Open[crdt.GCounter](node, "runs", replica.Durable()))
	check(runs.Update(ctx, replica.Majority, func(w *crdt.Writer, c crdt.GCounter) crdt.GCounter { return c.Add(w, 1) }))
	equal("durable replica key", must(runs.Get(ctx, replica.Majority)).Value(), *generation)
}

func checkMailboxes(ctx context.Context, node *troupe.Node) {
	client := must(mailboxes.Join(node))
	var want mailbox
	for g := 1; g < *generation; g++ {
		want = mailbox{append(want.Messages, g), append(want.Reminders, g)}
	}
	for i := range entities {
		id := fmt.Sprint(i)
		for fmt.Sprint(must(read(ctx, client, id, entity.None{}))) != fmt.Sprint(want) { // until ctx ends
			time.Sleep(20 * time.Millisecond)
		}
		must(remind(ctx, client, id, *generation))
		check(receive.SendDurable(ctx, client, id, *generation))
	}
	time.Sleep(300 * time.Millisecond) // lets them fail, so that their attempts are stored too
}

func equal(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		panic(fmt.Sprintf("%s: got %v, want %v", what, got, want))
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
