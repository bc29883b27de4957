package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// sweepOnce stores pages, which release 0.4.0 must pass over.
func sweepOnce(w workflow.Ctx) error {
	_, err := workflow.Sweep(w, "sweep", child.IDs("1"), 2, func(context.Context, string) error { return nil })
	return err
}

// lastItem is in the second page of a sweep.
const lastItem = 10_050

// Release 0.4.0 does not declare these workflows, and leaves their runs alone.
var sweepCases = []runCase{{
	name: "sweeping", since: 5, body: sweepNumbers,
	leave: func(r run) { r.awaitAttempts("last", 1) },
	want:  fmt.Sprint(lastItem), attempts: map[string]int{"first": 1}, verify: wantOneItemKey,
}}

// wantOneItemKey expects the last item to have been repeated under one workflow.ItemKey. Up to release 0.13.0, its
// attempts have recorded the entity.TaskKey that all items shared, from which the item's key derives.
func wantOneItemKey(r run) {
	keys, shared := recorded(r.id+" last"), recorded(r.id + " first")[0]
	identity := sha256.Sum256(fmt.Append(nil, lastItem))
	derived := sha256.Sum256(append([]byte(shared), identity[:]...))
	for i, key := range keys {
		if key == shared {
			keys[i] = hex.EncodeToString(derived[:16])
		}
	}
	equal(r.id+" last was repeated", len(keys) > 1, true)
	equal("keys of "+r.id+" last", len(slices.Compact(keys)), 1)
}

// sweepNumbers is left at its last item, and with one that is being retried.
func sweepNumbers(w workflow.Ctx, from int) (string, error) {
	id := w.ID()
	n, err := workflow.Sweep(w, "sweep", numbers, 8, func(ctx context.Context, n int) error {
		switch n {
		case 1:
			attempt(ctx, id+" first")
		case 2:
			if *generation == from {
				return errors.New("not yet")
			}
		case lastItem:
			record(id+" last", workflow.ItemKey(ctx))
			return hangIn(ctx, from)
		}
		return nil
	}, entity.RetryFor(entity.Forever))
	return fmt.Sprint(n), err
}

func numbers(_ context.Context, after int) iter.Seq2[int, error] {
	return func(yield func(int, error) bool) {
		for n := after + 1; n <= lastItem; n++ {
			if !yield(n, nil) {
				return
			}
		}
	}
}

func joinSince050(node *troupe.Node) []subject {
	entity.OnPresence(roomType, storePresence)
	must(report.Join(node, sharding))
	return append(joinSince060(node),
		since{5, accounts{must(accountType.Join(node, sharding))}},
		since{5, rooms{must(roomType.Join(node, sharding))}},
		since{5, reports{node}},
		ticks{node},
	)
}

// since is a subject of which the releases before a minor version have left nothing.
type since struct {
	minor int
	subject
}

func (s since) resume(ctx context.Context, from int) {
	if minorOf(from) >= s.minor {
		s.subject.resume(ctx, from)
	}
}

type (
	account struct {
		Owner   string
		Balance int
	}
	transfer struct {
		To     string
		Amount int
		After  int // the last generation in which it fails
	}
)

var (
	accountType = entity.Stored[account]("account", entity.Attempts(1000), entity.StrictFind())
	byOwner     = entity.NewIndex(accountType, "owner", func(a *account) ([]entity.IndexKey, int) {
		return []entity.IndexKey{{a.Owner}}, a.Balance
	}).Unique()
	openAccount = entity.Method(accountType, "open", func(a *account, _ entity.Ctx, owner string) (int, error) {
		*a = account{owner, 100}
		return a.Balance, nil
	})
	credit = entity.Method(accountType, "credit", func(a *account, _ entity.Ctx, amount int) (int, error) {
		a.Balance += amount
		return a.Balance, nil
	})
	remit = entity.Transaction(accountType, "remit", func(a *account, c entity.Ctx, t transfer) (int, error) {
		if *generation <= t.After {
			return 0, entity.ErrTemporary
		}
		a.Balance -= t.Amount
		return credit(c, accountType.On(c), t.To, t.Amount)
	})
)

// accounts have a unique index. A generation leaves a committed transaction, and one in a durable message.
type accounts struct{ client *entity.Client[account] }

func ownersOf(g int) (payer, payee, idle string) {
	return fmt.Sprint("ann-", g), fmt.Sprint("bob-", g), fmt.Sprint("cy-", g)
}

func (a accounts) balances(ctx context.Context, owners ...string) (balances []int) {
	for _, owner := range owners {
		for e, err := range byOwner.Find(ctx, a.client, entity.IndexQuery{Prefix: entity.IndexKey{owner}}) {
			balances = append(balances, must(e, err).Value)
		}
	}
	return balances
}

func (a accounts) payOnce(ctx context.Context, payer, payee string) {
	equal("reply to "+payer, must(remit(entity.WithKey(ctx, "once"), a.client, payer, transfer{To: payee, Amount: 10})), 110)
}

func (a accounts) leave(ctx context.Context) {
	payer, payee, idle := ownersOf(*generation)
	equal("balances before the opening", a.balances(ctx, payer), "[]") // waits for the index
	for _, owner := range []string{payer, payee, idle} {
		must(openAccount(ctx, a.client, owner, owner))
	}
	a.payOnce(ctx, payer, payee)
	check(remit.SendDurable(ctx, a.client, payer, transfer{payee, 1, *generation}))
	equal("balances", a.balances(ctx, payer, payee, idle), "[90 110 100]")
}

func (a accounts) resume(ctx context.Context, from int) {
	payer, payee, idle := ownersOf(from)
	await(ctx, "balances beside "+payer, "[89 111 100]", func() any { return a.balances(ctx, payer, payee, idle) })
	a.payOnce(ctx, payer, payee)
	_, err := openAccount(ctx, a.client, "another", idle)
	equal(fmt.Sprintf("a second account of %s is refused (%v)", idle, err), errors.Is(err, entity.ErrDuplicate), true)
}

type guest string

func (g guest) CallerName() string { return string(g) }

var (
	roomType = entity.Stored[int]("room")
	counted  = entity.Push[int](roomType, "counted")
)

func storePresence(online *int, c entity.Ctx, present []guest) error {
	record(c.ID(), fmt.Sprint(*online, " to ", len(present)))
	*online = len(present)
	counted(c, *online)
	return nil
}

// rooms are left with a connection. The next generation must find out by itself that the crash has ended it.
type rooms struct{ client *entity.Client[int] }

func (r rooms) leave(ctx context.Context) {
	// The connection must outlast main, whose end would cancel ctx.
	connection := must(entity.WithCaller(context.WithoutCancel(ctx), guest("ann")))
	next, _ := iter.Pull2(counted.Listen(connection, r.client, fmt.Sprint("room-", *generation)))
	await(ctx, "guests", 1, func() any {
		chunk, err, _ := next()
		return must(chunk, err).Value
	})
}

func (rooms) resume(ctx context.Context, from int) {
	id := fmt.Sprint("room-", from)
	await(ctx, id+" has become empty", true, func() any { return slices.Contains(recorded(id), "1 to 0") })
}

const day = 24 * time.Hour

var report = newWorkflow("report", func(_ workflow.Ctx, due time.Time) (entity.None, error) {
	record("report", due.Format(time.RFC3339))
	return entity.None{}, nil
}, workflow.Schedule(deliver.Every(day)))

// reports have a daily schedule. After a recording, a run must start for the first day that was missed.
type reports struct{ node *troupe.Node }

func (r reports) leave(ctx context.Context) {
	await(ctx, "the schedule is stored", true, func() any {
		pending := must(r.node.Store().(driver.Inbox).Pending(ctx, r.node.Name(), driver.Position{}, time.Now().Add(2*day).UnixMicro(), 1000))
		for _, m := range pending {
			if m.Type == workflow.TypePrefix+"report" && m.Due > 0 {
				return true
			}
		}
		return false
	})
	recordTime("scheduled")
}

func (reports) resume(ctx context.Context, _ int) {
	scheduled := recordedTime("scheduled")
	if time.Since(scheduled) > day {
		awaitAttempts(ctx, "report", 1)
		equal("the report is for the first day", recordedTime("report").Sub(scheduled) <= day, true)
	}
}

// ticks have a short schedule, which must go on from the reminder that another release has set. Recordings lack it.
type ticks struct{ node *troupe.Node }

func (ticks) leave(context.Context) {}

func (t ticks) resume(ctx context.Context, from int) {
	if from > 1 || !*ticking {
		return
	}
	name := fmt.Sprint("tick in ", *generation)
	tick := newWorkflow("tick", func(w workflow.Ctx, _ time.Time) (entity.None, error) {
		record(name, w.ID())
		return entity.None{}, nil
	}, workflow.NoOverlap(), workflow.CatchUp(time.Minute), workflow.Schedule(deliver.Every(time.Second)))
	must(tick.Join(t.node, sharding))
	awaitAttempts(ctx, name, 3)
}
