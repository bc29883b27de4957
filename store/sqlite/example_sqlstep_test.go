package sqlite_test

import (
	"context"
	"database/sql"
	"fmt"

	_ "github.com/ncruces/go-sqlite3/driver"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/workflow"
)

func Example_sqlstep() {
	ctx := context.Background()
	db, err := sql.Open("sqlite3", ":memory:")
	check(err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	_, err = db.ExecContext(ctx, `CREATE TABLE users (id integer PRIMARY KEY, name text)`)
	check(err)
	sandbox := entity.NewSandbox()
	defer sandbox.Close()

	signup := workflow.New("signup", func(w workflow.Ctx, name string) (int, error) {
		return sqlstep.Do(w, "insert", func(ctx context.Context, tx *sql.Tx) (id int, err error) {
			err = tx.QueryRowContext(ctx, `INSERT INTO users (name) VALUES ($1) RETURNING id`, name).Scan(&id)
			return id, err
		})
	})
	check(sqlstep.Join(ctx, sandbox, db))
	runs, err := signup.In(sandbox)
	check(err)

	check(runs.Start(ctx, "ada", "Ada"))
	fmt.Println(runs.Result(ctx, "ada"))
	// Output: 1 <nil>
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
