package sqlite_test

import (
	"context"
	"database/sql"
	"fmt"

	_ "github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/workflow"
)

func Example_outbox() {
	ctx := context.Background()
	db, err := sql.Open("sqlite3", ":memory:")
	check(err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	_, err = db.ExecContext(ctx, `CREATE TABLE users (id integer PRIMARY KEY, name text)`)
	check(err)
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()

	welcome := workflow.New("welcome", func(_ workflow.Ctx, name string) (string, error) { return "Welcome, " + name, nil })
	ctx, err = entity.Join(ctx, sandbox, entity.Sharding{}, welcome)
	check(err)
	relay, err := outbox.Join(ctx, sandbox, db)
	check(err)

	tx, err := db.BeginTx(ctx, nil)
	check(err)
	_, err = tx.ExecContext(ctx, `INSERT INTO users (name) VALUES ($1)`, "Ada")
	check(err)
	check(outbox.Start(ctx, tx, welcome, "ada", "Ada"))
	check(tx.Commit())

	check(relay.Flush(ctx))
	fmt.Println(welcome.Result(ctx, "ada"))
	// Output: Welcome, Ada <nil>
}
