//go:build acceptance

package main

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

// lostCheckpoints leaves the store's offsets behind those of the read model, as a crash does.
type lostCheckpoints struct{ *cassandra.Store }

func (lostCheckpoints) SaveOffsets(context.Context, driver.Checkpoint) error { return nil }

func insertEvents(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
	for _, e := range events {
		_, err := tx.ExecContext(ctx, `INSERT INTO handled VALUES ($1, $2)`, e.Entity, e.Seq)
		if err != nil {
			return err
		}
	}
	return nil
}

// exactlyOnceOnCassandra restarts a projection into SQLite. It is here because this command links both stores.
func exactlyOnceOnCassandra(t *testing.T, url string) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	model, err := drivers.Stores["sqlite"].OpenSQL("sqlite:" + filepath.Join(t.TempDir(), "model.db"))
	check(err)
	defer model.Close()
	_, err = model.ExecContext(ctx, `CREATE TABLE handled (entity text, seq bigint)`)
	check(err)
	handled := func() (all string) {
		check(model.QueryRowContext(ctx, `SELECT coalesce(group_concat(entity || seq, ' ' ORDER BY entity, rowid), '') FROM handled`).Scan(&all))
		return all
	}

	type ticked struct{}
	clocks := entity.EventSourced("clock", func(n *int, _ any) { *n++ }, entity.Event[ticked]("ticked"))
	tick := entity.Method(clocks, "tick", func(_ *int, c entity.Ctx, _ int) (int, error) {
		c.Emit(ticked{})
		return 0, nil
	})
	open := func() *cassandra.Store {
		db, err := cassandra.Open(ctx, cassandra.Config{URL: url})
		check(err)
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	startAndTick := func(db store.Store) (*troupe.Node, *projection.Projection) {
		n, err := troupe.Start(ctx, troupe.Config{Name: "projected", NewCluster: "projected", Store: db, NoFastFailover: true, Log: slog.New(slog.DiscardHandler)})
		check(err)
		t.Cleanup(n.Kill)
		client, err := clocks.Join(n)
		check(err)
		p, err := projection.Join(n, client, projection.Config{Name: "handled", Handler: projection.ExactlyOnce(model, insertEvents, nil)})
		check(err)
		for _, id := range "abcabc" {
			_, err := tick(ctx, client.WithTimeout(time.Minute), string(id), 0)
			check(err)
		}
		return n, p
	}

	n, _ := startAndTick(lostCheckpoints{open()})
	for len(handled()) < len("a1 a2 b1 b2 c1 c2") {
		time.Sleep(50 * time.Millisecond)
	}
	check(n.Leave(ctx))

	n, p := startAndTick(open())
	check(p.CatchUp(ctx))
	got, want := handled(), "a1 a2 a3 a4 b1 b2 b3 b4 c1 c2 c3 c4"
	if got != want {
		t.Errorf("handled %s, want %s", got, want)
	}
	check(n.Leave(ctx))
}
