// Billing is a service with its own router, pool and tables, to which Troupe adds subscriptions.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/outbox"
	_ "github.com/troupe-go/troupe/store/postgres"
)

// declare serves both a node and a Sandbox.
func declare(ctx context.Context, host entity.Host, sharding entity.Sharding) (context.Context, error) {
	return entity.Join(ctx, host, sharding, Subscriptions, Charge.Using(chargeCard))
}

func run(ctx context.Context, url, address string) (err error) {
	db, err := sql.Open("pgx", url)
	if err != nil {
		return err
	}
	defer db.Close()
	mux := http.NewServeMux()

	// Troupe begins here.
	n, management, stop, err := app.Embed(ctx, app.Service{Name: "billing"}, "-store", url)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	mux.Handle("/_troupe/", management)
	if ctx, err = declare(ctx, n.Node, n.Sharding); err != nil {
		return err
	}
	if _, err := outbox.Join(ctx, n.Node, db); err != nil {
		return err
	}
	// Troupe ends here.

	s := service{db, Subscriptions.From(ctx)}
	mux.Handle("GET /subscription", s.authenticated(s.show))
	mux.Handle("POST /subscription", s.authenticated(s.subscribe))
	if err := s.importCustomers(ctx); err != nil {
		return err
	}
	return serve(ctx, address, mux, n.Done())
}

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Getenv("DATABASE_URL"), "127.0.0.1:8080")
	cancel()
	if err != nil {
		log.Fatal(err)
	}
}
