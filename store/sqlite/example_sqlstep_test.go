package sqlite_test

import (
	"context"
	"database/sql"
	"errors"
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
	sandbox := entity.NewStrictSandbox()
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

// A step that reads before it writes needs serializable isolation on PostgreSQL, or two runs could take
// the last seat. A transaction that loses such a conflict is repeated, and uses no attempt.
func Example_sqlstepIsolation() {
	ctx := context.Background()
	db, err := sql.Open("sqlite3", ":memory:")
	check(err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	_, err = db.ExecContext(ctx, `CREATE TABLE seats (guest text)`)
	check(err)
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()

	const ErrSoldOut = entity.Error("sold out")
	booking := workflow.New("booking", func(w workflow.Ctx, guest string) (int, error) {
		return sqlstep.Do(w, "reserve", func(ctx context.Context, tx *sql.Tx) (int, error) {
			var taken int
			if err := tx.QueryRowContext(ctx, `SELECT count(*) FROM seats`).Scan(&taken); err != nil {
				return 0, err
			}
			if taken == 2 {
				return 0, ErrSoldOut
			}
			_, err := tx.ExecContext(ctx, `INSERT INTO seats VALUES ($1)`, guest)
			return taken + 1, err
		}, sqlstep.Isolation(sql.LevelSerializable), entity.Attempts(3))
	})
	check(sqlstep.Join(ctx, sandbox, db))
	runs, err := booking.In(sandbox)
	check(err)

	for _, guest := range []string{"ada", "bob", "eve"} {
		check(runs.Start(ctx, guest, guest))
		seat, err := runs.Result(ctx, guest)
		fmt.Println(guest, seat, errors.Is(err, ErrSoldOut))
	}
	// Output:
	// ada 1 false
	// bob 2 false
	// eve 0 true
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
