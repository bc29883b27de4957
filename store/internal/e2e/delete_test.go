//go:build full || acceptance

package e2e

import (
	"context"
	"crypto/rand"
	"database/sql"
	"flag"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/postgres"
)

var deletedEvents = flag.Int("deleted", 60, "events of 512 KiB that TestDeleteOfALargeEntityIsDoneInPieces deletes")

// A trigger stands in for the statement timeout: it refuses to delete over 4 MiB at once.
func TestDeleteOfALargeEntityIsDoneInPieces(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Minute)
	defer cancel()
	url := pgtest.New(t).URL()
	db, err := postgres.Open(ctx, postgres.Config{URL: url})
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	tables, err := sql.Open("pgx", url+"&search_path=troupe")
	must(t, err)
	t.Cleanup(func() { must(t, tables.Close()) })
	_, err = tables.ExecContext(ctx, `CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN ASSERT (SELECT coalesce(sum(octet_length(data)), 0) FROM gone) <= 4 << 20; RETURN NULL; END $$;
		CREATE TRIGGER t AFTER DELETE ON journal_events REFERENCING OLD TABLE AS gone EXECUTE FUNCTION f()`)
	must(t, err)

	files := entity.EventSourced("file", func(chunks *int, _ any) { *chunks++ }, entity.Event[[]byte]("chunk"), entity.SnapshotEvery(10))
	grow := entity.Method(files, "grow", func(chunks *int, c entity.Ctx, size int) (int, error) {
		data := make([]byte, size)
		_, err := rand.Read(data)
		c.Emit(data)
		return *chunks, err
	})
	erase := entity.Method(files, "erase", func(chunks *int, c entity.Ctx, _ entity.None) (int, error) { c.Delete(); return *chunks, nil })
	node := startNode(t, db)
	client, err := files.Join(node, entity.Sharding{Shards: 2})
	must(t, err)
	var seen atomic.Int64
	sizes, err := projection.Join(node, client, projection.Config{Name: "sizes", Handler: projection.AtLeastOnce(
		func(_ context.Context, events []projection.Event) error { seen.Add(int64(len(events))); return nil }, nil)})
	must(t, err)
	must(t, sizes.Pause(ctx))
	for range *deletedEvents {
		_, err := grow(ctx, client, "large", 512<<10)
		must(t, err)
	}

	began := time.Now()
	if got, err := erase(ctx, client, "large", entity.None{}); got != *deletedEvents || err != nil {
		t.Fatalf("erase = %d, %v; want %d", got, err, *deletedEvents)
	}
	t.Logf("the deletion took %v", time.Since(began))
	var left int
	must(t, tables.QueryRowContext(ctx, `SELECT count(*) FROM journal_events`).Scan(&left))
	if got, err := grow(ctx, client, "large", 1); left != 0 || got != 1 || err != nil {
		t.Errorf("%d events are left, and the entity then has %d, %v; want 0 and 1", left, got, err)
	}
	must(t, sizes.Resume(ctx))
	must(t, sizes.CatchUp(ctx))
	if got := seen.Load(); got != int64(*deletedEvents+1) {
		t.Errorf("the projection saw %d events, want %d", got, *deletedEvents+1)
	}
}
