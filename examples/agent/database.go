package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/workflow"
)

const schema = `
CREATE TABLE IF NOT EXISTS agent_usage (tenant text, name text, turns bigint, tokens bigint, PRIMARY KEY (tenant, name));
CREATE TABLE IF NOT EXISTS agent_notes (tenant text PRIMARY KEY, note text)`

// addUsage needs no idempotent statement, because an SQL step commits exactly once.
func addUsage(w workflow.Ctx, u User, tokens int) error {
	return execute(w, "usage", `INSERT INTO agent_usage AS u VALUES ($1, $2, 1, $3)
		ON CONFLICT (tenant, name) DO UPDATE SET turns = u.turns + 1, tokens = u.tokens + $3`, u.Tenant, u.Name, tokens)
}

func writeNote(w workflow.Ctx, step, tenant, note string) error {
	return execute(w, step, `INSERT INTO agent_notes VALUES ($1, $2) ON CONFLICT (tenant) DO UPDATE SET note = $2`, tenant, note)
}

func readNote(w workflow.Ctx, step, tenant string) (string, error) {
	return sqlstep.Do(w, step, func(ctx context.Context, tx *sql.Tx) (note string, err error) {
		err = tx.QueryRowContext(ctx, `SELECT note FROM agent_notes WHERE tenant = $1`, tenant).Scan(&note)
		if errors.Is(err, sql.ErrNoRows) {
			return "There is no note.", nil
		}
		return note, err
	})
}

func deleteRows(w workflow.Ctx, tenant string) error {
	if err := execute(w, "notes", `DELETE FROM agent_notes WHERE tenant = $1`, tenant); err != nil {
		return err
	}
	return execute(w, "usage", `DELETE FROM agent_usage WHERE tenant = $1`, tenant)
}

func execute(w workflow.Ctx, step, statement string, args ...any) error {
	_, err := sqlstep.Do(w, step, func(ctx context.Context, tx *sql.Tx) (none entity.None, err error) {
		_, err = tx.ExecContext(ctx, statement, args...)
		return none, err
	})
	return err
}

func joinDatabase(ctx context.Context, n *app.Node, url string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	db, err := openDatabase(n, url)
	if err != nil {
		return fmt.Errorf("set -sql to a PostgreSQL URL: %w", err)
	}
	if err := app.CreateTables(ctx, db, schema); err != nil {
		return err
	}
	return sqlstep.Join(ctx, n.Node, db)
}

func openDatabase(n *app.Node, url string) (*sql.DB, error) {
	if url == "" {
		return n.SQL()
	}
	db, err := sql.Open("pgx", url) // open until the process ends
	if err == nil {
		db.SetMaxOpenConns(4)
	}
	return db, err
}
