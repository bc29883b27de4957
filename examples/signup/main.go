// Signup inserts a user and starts a run in one transaction. The run grants a credit exactly once.
package main

import (
	"context"
	"database/sql"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/sqlstep"
	_ "github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/workflow"
)

var Welcome = workflow.New("welcome", func(w workflow.Ctx, name string) (int, error) {
	return sqlstep.Do(w, "credit", func(ctx context.Context, tx *sql.Tx) (cents int, err error) {
		err = tx.QueryRowContext(ctx, `UPDATE users SET cents = cents + 500 WHERE name = $1 RETURNING cents`, name).Scan(&cents)
		return cents, err
	})
})

func signUp(ctx context.Context, db *sql.DB, name string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if _, err := tx.ExecContext(ctx, `INSERT INTO users VALUES ($1, 0)`, name); err != nil {
		return err
	}
	if err := outbox.Start(ctx, tx, Welcome, name, name); err != nil {
		return err
	}
	return tx.Commit()
}

func start(ctx context.Context, n *app.Node) (http.Handler, error) {
	db, err := n.SQL()
	if err != nil {
		return nil, err
	}
	const schema = `CREATE TABLE IF NOT EXISTS users (name text PRIMARY KEY, cents bigint)`
	if err := app.CreateTables(ctx, db, schema); err != nil {
		return nil, err
	}
	if err := sqlstep.Join(ctx, n.Node, db); err != nil {
		return nil, err
	}
	if _, err := entity.Join(ctx, n.Node, n.Sharding, Welcome); err != nil {
		return nil, err
	}
	if _, err := outbox.Join(ctx, n.Node, db, n.Sharding); err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /users/{name}", func(w http.ResponseWriter, r *http.Request) {
		if err := signUp(r.Context(), db, r.PathValue("name")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	return mux, nil
}

func main() { app.Main(app.Service{Name: "signup", Start: start}) }
