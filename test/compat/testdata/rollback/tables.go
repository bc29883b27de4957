package main

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/workflow"
)

var (
	mailboxType = entity.Stored[[]string]("mailbox")
	letters     = entity.View(mailboxType, "letters", func(s *[]string, _ entity.None) ([]string, error) { return *s, nil })
	post        = entity.Method(mailboxType, "post", func(s *[]string, _ entity.Ctx, text string) (entity.None, error) {
		*s = append(*s, text)
		return entity.None{}, nil
	})
	receipt = newWorkflow("receipt", func(w workflow.Ctx, _ int) (string, error) { return step(w, "print", nil) })
)

// tables are those of packages sqlstep and outbox. A generation leaves a step that has committed
// while its run has not stored the result, and messages that are not yet relayed.
type tables struct {
	node               *troupe.Node
	db                 *sql.DB
	relay              *outbox.Relay
	payments, receipts *workflow.Runs[int, string]
	mailboxes          *entity.Client[[]string]
}

func joinTables(ctx context.Context, node *troupe.Node) *tables {
	driver, url := "sqlite3", "file:"+*dir+"/app.db?_txlock=immediate&_pragma=busy_timeout(10000)"
	if strings.HasPrefix(*database, "postgres") && !*inFile {
		driver, url = "pgx", *database
	}
	t := &tables{node: node, db: must(sql.Open(driver, url))}
	must(t.db.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS payments (run text)`))
	check(sqlstep.Join(ctx, node, t.db))
	t.mailboxes = must(mailboxType.Join(node, sharding))
	t.receipts = must(receipt.Join(node, sharding))
	t.payments = must(newWorkflow("payment", t.pay).Join(node, sharding))
	t.relay = must(outbox.Join(ctx, node, t.db, sharding))
	return t
}

func paymentOf(g int) string { return fmt.Sprint("payment-", g) }

// pay has two transactions. The second closes the node's store, so that nothing more is stored.
func (t *tables) pay(w workflow.Ctx, from int) (string, error) {
	id := w.ID()
	if _, err := sqlstep.Do(w, "first", func(ctx context.Context, tx *sql.Tx) (string, error) {
		return "", t.insert(ctx, tx, id, "relayed")
	}); err != nil {
		return "", err
	}
	if _, err := word.Wait(w, "relayed", decades); err != nil {
		return "", err
	}
	return sqlstep.Do(w, "second", func(ctx context.Context, tx *sql.Tx) (string, error) {
		equal("the generation that executes the last step of "+id, *generation, from)
		check(t.node.Store().Close())
		check(outbox.Start(ctx, tx, receipt, id, from))
		check(t.insert(ctx, tx, id, "pending"))
		return fmt.Sprint("paid in ", *generation), outbox.Send(ctx, tx, post, id, "last")
	})
}

func (t *tables) insert(ctx context.Context, tx *sql.Tx, id, letter string) error {
	if _, err := tx.ExecContext(ctx, `INSERT INTO payments VALUES ($1)`, id); err != nil {
		return err
	}
	return outbox.Send(ctx, tx, post, id, letter)
}

func (t *tables) count(ctx context.Context, query string, args ...any) (n int) {
	check(t.db.QueryRowContext(ctx, `SELECT count(*) FROM `+query, args...).Scan(&n))
	return n
}

func (t *tables) leave(ctx context.Context) {
	r := run{t.payments, ctx, paymentOf(*generation), *generation}
	check(r.Start(ctx, r.id, r.from))
	r.awaitStep("relayed")
	check(t.relay.Flush(ctx))
	_ = word.Send(ctx, t.payments, r.id, "") // the store may close before the reply
	await(ctx, "rows of "+r.id, 2, func() any { return t.count(ctx, `payments WHERE run = $1`, r.id) })
	equal("rows in the outbox", t.count(ctx, `troupe_outbox`), 3)
}

func (t *tables) resume(ctx context.Context, from int) {
	id := paymentOf(from)
	equal("result of "+id, must(t.payments.Result(ctx, id)), fmt.Sprint("paid in ", from))
	equal("rows of "+id, t.count(ctx, `payments WHERE run = $1`, id), 2)
	check(t.relay.Flush(ctx))
	equal("receipt of "+id, must(t.receipts.Result(ctx, id)), "print")
	equal("prints of "+id, len(recorded(id+" print")), 1)
	await(ctx, "letters of "+id, "[relayed pending last]", func() any { return must(letters(ctx, t.mailboxes, id, entity.None{})) })
	await(ctx, "rows in the outbox", 0, func() any { return t.count(ctx, `troupe_outbox`) })
}
