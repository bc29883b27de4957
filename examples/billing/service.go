package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/outbox"
)

// A Customer is the result of the service's own authentication.
type Customer struct{ Name string }

// CallerName implements entity.Identity.
func (c Customer) CallerName() string { return c.Name }

type service struct {
	db            *sql.DB
	subscriptions *entity.Client[Subscription]
}

func (s service) authenticated(next func(context.Context, http.ResponseWriter, Customer) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var customer Customer
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		if err := s.db.QueryRowContext(r.Context(), `SELECT name FROM customers WHERE token = $1`, token).Scan(&customer.Name); err != nil {
			fail(w, err)
			return
		}
		ctx, err := entity.WithCaller(r.Context(), customer)
		if err == nil {
			err = next(ctx, w, customer)
		}
		if err != nil {
			fail(w, err)
		}
	}
}

func fail(w http.ResponseWriter, err error) {
	if errors.Is(err, sql.ErrNoRows) {
		http.Error(w, "unknown token", http.StatusUnauthorized)
		return
	}
	log.Print("request failed: ", err)
	http.Error(w, "try again", http.StatusServiceUnavailable)
}

func (s service) show(ctx context.Context, w http.ResponseWriter, c Customer) error {
	subscription, err := Show(ctx, s.subscriptions, c.Name, entity.None{})
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(subscription)
}

func (s service) subscribe(ctx context.Context, w http.ResponseWriter, c Customer) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	if _, err := tx.ExecContext(ctx, `UPDATE customers SET subscribed = true, imported = true WHERE name = $1`, c.Name); err != nil {
		return err
	}
	if err := outbox.Send(ctx, tx, Subscribe, c.Name, 0); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	w.WriteHeader(http.StatusAccepted)
	return nil
}

// importCustomers can be interrupted, and can run on several nodes at once.
func (s service) importCustomers(ctx context.Context) error {
	rows, err := s.db.QueryContext(ctx, `SELECT name, months_paid FROM customers WHERE subscribed AND NOT imported`)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		var name string
		var paid int
		if err := rows.Scan(&name, &paid); err != nil {
			return err
		}
		if _, err := Subscribe(ctx, s.subscriptions, name, paid); err != nil {
			return err
		}
		if _, err := s.db.ExecContext(ctx, `UPDATE customers SET imported = true WHERE name = $1`, name); err != nil {
			return err
		}
	}
	return rows.Err()
}

// serve returns when ctx ends or the node has stopped, and the open requests have finished.
func serve(ctx context.Context, address string, h http.Handler, nodeDone <-chan struct{}) error {
	server := &http.Server{Addr: address, Handler: h, ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	case <-nodeDone:
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
	defer cancel()
	return server.Shutdown(ctx)
}
