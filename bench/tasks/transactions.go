package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
)

// A bank is a type of accounts on one node.
type bank struct {
	client   *entity.Client[int]
	add      entity.Op[int, int, int]
	transfer entity.Op[int, string, int]
	checked  entity.Op[int, string, int] // a transfer that first reads the settings
}

func joinBank(node *troupe.Node, events bool) (b bank) {
	name := fmt.Sprint("account", callNumbers.Add(1))
	typ := entity.Stored[int](name)
	if events {
		typ = entity.EventSourced(name, func(balance *int, e any) { *balance += e.(int) }, entity.Event[int]("added"))
	}
	add := func(balance *int, c entity.Ctx, n int) int {
		if events {
			c.Emit(n)
		} else {
			*balance += n
		}
		return *balance
	}
	b.add = entity.Method(typ, "add", func(balance *int, c entity.Ctx, n int) (int, error) { return add(balance, c, n), nil })
	transfer := func(balance *int, c entity.Ctx, to string) (int, error) {
		if _, err := b.add(c, typ.On(c), to, 1); err != nil {
			return 0, err
		}
		return add(balance, c, -1), nil
	}
	b.transfer = entity.Transaction(typ, "transfer", transfer)
	read := entity.View(typ, "read", func(n *int, _ entity.None) (int, error) { return *n, nil })
	b.checked = entity.Transaction(typ, "checked", func(balance *int, c entity.Ctx, to string) (int, error) {
		if _, err := read(c, typ.On(c), "settings", entity.None{}); err != nil {
			return 0, err
		}
		return transfer(balance, c, to)
	})
	b.client = must(typ.Join(node))
	return b
}

func twoOf(accounts int) [2]string {
	from := rand.IntN(accounts)
	return [2]string{strconv.Itoa(from), strconv.Itoa((from + 1 + rand.IntN(accounts-1)) % accounts)}
}

func (b bank) deposits(ctx context.Context, _ int64) { must(b.add(ctx, b.client, twoOf(1000)[0], 1)) }

func (b bank) transfersAmong(accounts int) func(context.Context, int64) {
	return func(ctx context.Context, _ int64) {
		pair := twoOf(accounts)
		must(b.transfer(ctx, b.client, pair[0], pair[1]))
	}
}

// sqlTransfers stores a key and changes two rows, in an order that cannot deadlock. The three statements are prepared and sent in
// one request. With stepwise they are sent in turn, as by code that looks at each result.
func sqlTransfers(ctx context.Context, pool *pgxpool.Pool, stepwise bool, choose func() [2]string) func(context.Context, int64) {
	name := fmt.Sprint("sql", callNumbers.Add(1))
	accounts, keys := pgx.Identifier{*schema, name}.Sanitize(), pgx.Identifier{*schema, name + "keys"}.Sanitize()
	must(pool.Exec(ctx, `CREATE TABLE `+keys+` (account text, key text, expires timestamptz, reply bigint, PRIMARY KEY (account, key)); CREATE INDEX ON `+keys+` (expires);
CREATE TABLE `+accounts+` (id text PRIMARY KEY, balance bigint); INSERT INTO `+accounts+` SELECT i::text, 0 FROM generate_series(0, 999) i UNION SELECT 'shop', 0`))
	return func(ctx context.Context, n int64) {
		pair, update := choose(), `UPDATE `+accounts+` SET balance = balance + $2 WHERE id = $1`
		var all pgx.Batch
		all.Queue(`INSERT INTO `+keys+` VALUES ($1, $2, now() + interval '1 day', 0)`, pair[0], fmt.Sprint(n))
		all.Queue(update, min(pair[0], pair[1]), -1)
		all.Queue(update, max(pair[0], pair[1]), 1)
		if !stepwise {
			check(pool.SendBatch(ctx, &all).Close())
			return
		}
		tx := must(pool.Begin(ctx))
		for _, q := range all.QueuedQueries {
			must(tx.Exec(ctx, q.SQL, q.Arguments...))
		}
		check(tx.Commit(ctx))
	}
}

func openPool(ctx context.Context, url string) *pgxpool.Pool {
	config := must(pgxpool.ParseConfig(url))
	config.MaxConns = 16
	return must(pgxpool.NewWithConfig(ctx, config))
}

func transfers(ctx context.Context) {
	node, stop := start(ctx, "transfers", open(ctx))
	defer stop()
	pool := openPool(ctx, *url)
	defer pool.Close()
	b := joinBank(node, false)
	compare(ctx,
		contender{"SQL among 1,000", sqlTransfers(ctx, pool, false, func() [2]string { return twoOf(1000) })},
		contender{"transfers among 1,000", b.transfersAmong(1000)},
		contender{"the same, reading one entity", func(ctx context.Context, _ int64) {
			pair := twoOf(1000)
			must(b.checked(ctx, b.client, pair[0], pair[1]))
		}},
		contender{"keyed commands", b.deposits})
	compare(ctx,
		contender{"SQL among 10", sqlTransfers(ctx, pool, false, func() [2]string { return twoOf(10) })},
		contender{"transfers among 10", b.transfersAmong(10)})
}

// mixedWrites puts a fifth of the writes into transactions. Nine of its calls make ten writes.
func mixedWrites(ctx context.Context) {
	node, stop := start(ctx, "mixed", open(ctx))
	defer stop()
	for _, kind := range []string{"states", "events"} {
		plain, mixed := joinBank(node, kind == "events"), joinBank(node, kind == "events")
		compare(ctx, contender{kind + ", no transaction", plain.deposits}, contender{kind + ", one call in nine a transfer", func(ctx context.Context, n int64) {
			if n%9 == 0 {
				mixed.transfersAmong(1000)(ctx, n)
			} else {
				mixed.deposits(ctx, n)
			}
		}})
	}
	conn := must(pgx.Connect(ctx, *url))
	defer conn.Close(ctx)
	var deadlocks int
	check(conn.QueryRow(ctx, `SELECT sum(deadlocks)::int FROM pg_stat_database`).Scan(&deadlocks))
	fmt.Printf("%d deadlocks\n", deadlocks)
}
