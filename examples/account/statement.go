package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

const (
	errAfter      = entity.Error("after must be a sequence number")
	statementPage = 1000

	statementTable = `CREATE TABLE IF NOT EXISTS account_statement (
		account text NOT NULL, seq bigint NOT NULL, time text NOT NULL, type text NOT NULL,
		amount bigint NOT NULL, balance bigint NOT NULL, PRIMARY KEY (account, seq))`
)

// A statement is a page of an account's history.
type statement struct {
	Entries []entry `json:"entries"`
	Next    int64   `json:"next,omitempty"` // the value of ?after= for the next page
}

type entry struct {
	Seq     int64  `json:"seq"`
	Time    string `json:"time"`
	Type    string `json:"type"`
	Amount  int64  `json:"amount"` // negative for a debit
	Balance int64  `json:"balance"`
}

func addEntries(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
	for _, e := range events {
		var change Account
		change.apply(e.Value)
		_, err := tx.ExecContext(ctx, `INSERT INTO account_statement VALUES ($1, $2, $3, $4, $5,
			$5 + coalesce((SELECT balance FROM account_statement WHERE account = $1 ORDER BY seq DESC LIMIT 1), 0))`,
			e.Entity, e.Seq, e.Time.UTC().Format(time.RFC3339Nano), e.Name, change.Balance)
		if err != nil {
			return err
		}
	}
	return nil
}

func deleteEntries(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, `DELETE FROM account_statement`)
	return err
}

// withStatements starts the projection and adds its route to api, if there is an SQL database.
func withStatements(ctx context.Context, api http.Handler, node *app.Node, client *entity.Client[Account]) (http.Handler, error) {
	db, err := node.SQL()
	if errors.Is(err, errors.ErrUnsupported) {
		return api, nil
	} else if err != nil {
		return nil, err
	}
	if err := app.CreateTables(ctx, db, statementTable); err != nil { // payments work without it
		node.Log().Warn("cannot create the statement table", "error", err)
	}
	_, err = projection.Join(node.Node, client, projection.Config{
		Name: "statement", Handler: projection.ExactlyOnce(db, addEntries, deleteEntries),
	})
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.Handle("GET /accounts/{id}/statement", endpoint(func(ctx context.Context, r *http.Request) (any, error) {
		after, err := strconv.ParseInt(cmp.Or(r.URL.Query().Get("after"), "0"), 10, 64)
		if err != nil || after < 0 {
			return nil, errAfter
		}
		return readStatement(ctx, db, r.PathValue("id"), after)
	}))
	return mux, err
}

func readStatement(ctx context.Context, db *sql.DB, id string, after int64) (statement, error) {
	s := statement{Entries: []entry{}}
	rows, err := db.QueryContext(ctx, `SELECT seq, time, type, amount, balance FROM account_statement
		WHERE account = $1 AND seq > $2 ORDER BY seq LIMIT $3`, store.EntityKey(id), after, statementPage)
	if err != nil {
		return s, err
	}
	defer rows.Close()
	for rows.Next() {
		var e entry
		if err := rows.Scan(&e.Seq, &e.Time, &e.Type, &e.Amount, &e.Balance); err != nil {
			return s, err
		}
		if s.Entries = append(s.Entries, e); len(s.Entries) == statementPage {
			s.Next = e.Seq
		}
	}
	return s, rows.Err()
}
