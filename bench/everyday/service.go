package main

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
)

type account struct {
	Cents int64
	Note  string
}

type deposited struct{ Note string }

func (a *account) apply(event any) { a.Cents, a.Note = a.Cents+1, event.(deposited).Note }

var note = strings.Repeat("n", 100)

// A service is one side of the comparison.
type service struct {
	entries []func(ctx context.Context, id, key string) (balance int64, err error) // one for each node
	models  []readModel
	lags    samples // from the start of an event's transaction to the end of its handler
	stops   []func()

	batches, scans atomic.Int64
}

// A meteredStore counts the queries that visit every shard.
type meteredStore struct {
	*postgres.Store
	scans *atomic.Int64
}

func (m meteredStore) ListProjections(ctx context.Context, cluster string) ([]driver.ProjectionState, error) {
	m.scans.Add(1)
	return m.Store.ListProjections(ctx, cluster)
}

func (m meteredStore) Offsets(ctx context.Context, id driver.ProjectionID) ([]driver.Offset, error) {
	m.scans.Add(1)
	return m.Store.Offsets(ctx, id)
}

type readModel struct {
	*projection.Projection
	db    *sql.DB
	table string
}

func open(ctx context.Context, side, url string) *service {
	s := new(service)
	switch side {
	case "sql":
		s.startSQL(ctx, url)
	case "stored", "events", "projected":
		s.startNodes(ctx, side, url)
	default:
		check(fmt.Errorf("there is no side %q", side))
	}
	return s
}

func (s *service) startSQL(ctx context.Context, url string) {
	config := must(pgxpool.ParseConfig(url))
	config.MaxConns = 16
	db := must(pgxpool.NewWithConfig(ctx, config))
	must(db.Exec(ctx, `CREATE TABLE accounts (id text PRIMARY KEY, cents bigint, note text);
		CREATE TABLE replies (id text, key text, cents bigint, at timestamptz DEFAULT now(), PRIMARY KEY (id, key));
		CREATE INDEX expiry ON replies (at)`))
	s.stops = append(s.stops, db.Close)
	s.entries = append(s.entries, func(ctx context.Context, id, key string) (cents int64, err error) { // a repeated key fails the statement
		err = db.QueryRow(ctx, `WITH a AS (
			INSERT INTO accounts VALUES ($1, 1, $3) ON CONFLICT (id) DO UPDATE SET cents = accounts.cents + 1, note = $3 RETURNING cents
		) INSERT INTO replies SELECT $1, $2, cents FROM a RETURNING cents`, id, key, note).Scan(&cents)
		return cents, err
	})
}

func (s *service) startNodes(ctx context.Context, side, url string) {
	typ := entity.EventSourced("account", (*account).apply, entity.Event[deposited]("deposited"))
	if side == "stored" {
		typ = entity.Stored[account]("account")
	}
	deposit := entity.Method(typ, "deposit", func(a *account, c entity.Ctx, note string) (int64, error) {
		if side == "stored" {
			a.apply(deposited{note})
		} else {
			c.Emit(deposited{note})
		}
		return a.Cents, nil
	})
	sharding := entity.Sharding{Idle: -1}
	if *cold {
		sharding.Limit = 1000
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	var all []*troupe.Node
	for range *nodes {
		db := must(postgres.Open(ctx, postgres.Config{URL: url}))
		n := must(troupe.Start(ctx, troupe.Config{NewCluster: "troupe", Store: meteredStore{db, &s.scans}, MinMembers: *nodes, Log: log}))
		all, s.stops = append(all, n), append(s.stops, n.Kill, func() { check(db.Close()) })
		client := must(typ.Join(n, sharding))
		if side == "projected" {
			s.project(ctx, n, client, url)
		}
		s.entries = append(s.entries, func(ctx context.Context, id, key string) (int64, error) {
			return deposit(entity.WithKey(ctx, key), client, id, note)
		})
	}
	for _, n := range all {
		check(n.WhenUp(ctx))
	}
	time.Sleep(2 * time.Second) // all nodes register before the first shard is placed
}

func (s *service) project(ctx context.Context, n *troupe.Node, source projection.Source, url string) {
	db := must(sql.Open("pgx", url))
	db.SetMaxIdleConns(8)
	s.stops = append(s.stops, func() { check(db.Close()) })
	for i := range *projections {
		table := fmt.Sprint("totals", i)
		must(db.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS `+table+` (id text PRIMARY KEY, cents bigint)`))
		handle := func(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
			s.batches.Add(1)
			ids := make([]string, len(events))
			for i, e := range events {
				ids[i] = e.Entity
			}
			_, err := tx.ExecContext(ctx, `INSERT INTO `+table+` AS t SELECT id, count(*) FROM unnest($1::text[]) id GROUP BY 1
				ON CONFLICT (id) DO UPDATE SET cents = t.cents + excluded.cents`, ids)
			for _, e := range events {
				s.lags.add(time.Since(e.Time))
			}
			return err
		}
		p := must(projection.Join(n, source, projection.Config{Name: table, Gather: *gather, Handler: projection.ExactlyOnce(db, handle, nil)}))
		s.models = append(s.models, readModel{p, db, table})
	}
}

// verify waits for the read models, and checks that each has every deposit once.
func (s *service) verify(ctx context.Context, deposits int64) {
	for _, m := range s.models {
		check(m.CatchUp(ctx))
		var cents int64
		check(m.db.QueryRowContext(ctx, `SELECT sum(cents) FROM `+m.table).Scan(&cents))
		if cents != deposits {
			check(fmt.Errorf("%s has %d cents after %d deposits", m.table, cents, deposits))
		}
	}
}

func (s *service) close() {
	for _, stop := range s.stops {
		stop()
	}
}
