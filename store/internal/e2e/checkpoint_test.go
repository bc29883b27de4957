//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

// A new worker starts at the stored offset, so that offset must be right even if the old worker never corrects it.
func TestCheckpointOfALostEventIsNotStored(t *testing.T) {
	t.Parallel()
	c := startCounters(t, "pgx", true)
	ignore := func(context.Context, []projection.Event) error { return nil }
	p, err := projection.Join(c.node, c.client, projection.Config{Name: "sum", Workers: 1, Handler: projection.AtLeastOnce(ignore, nil)})
	must(t, err)
	c.expect("a", 1, 1)
	must(t, p.CatchUp(t.Context()))
	c.backUp()
	c.gated.gate.Lock()
	defer c.gated.gate.Unlock()
	c.expect("a", 1, 2)
	c.until("a checkpoint", func() bool { return c.gated.waiting.Load() > 0 })
	c.restore()
	c.expect("a", 100, 101)

	inFlight := *c.gated.latest.Load()
	refusal := c.gated.Store.SaveOffsets(t.Context(), inFlight)
	offsets, err := c.gated.Offsets(t.Context(), inFlight.ProjectionID)
	must(t, err)
	if !errors.Is(refusal, store.ErrConflict) || offsets[0].Position != 1 {
		t.Errorf("the checkpoint returned %v and left the offsets %+v; want a conflict and position 1", refusal, offsets)
	}
}

func TestCheckpointRequiresItsEventTimes(t *testing.T) {
	t.Parallel()
	t.Run("memory", func(t *testing.T) { checkEventTimes(t, store.NewMemory()) })
	t.Run("sqlite", func(t *testing.T) {
		db, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "db")})
		must(t, err)
		defer db.Close()
		checkEventTimes(t, db)
	})
	t.Run("postgres", func(t *testing.T) {
		db, err := postgres.Open(t.Context(), postgres.Config{URL: pgtest.New(t).URL()})
		must(t, err)
		defer db.Close()
		checkEventTimes(t, db)
	})
}

type witnessedJournal interface {
	store.Store
	driver.Witness
}

func checkEventTimes(t *testing.T, db witnessedJournal) {
	ctx, ring := t.Context(), driver.TypeID{Cluster: "c", Type: "t"}
	id := driver.ProjectionID{Cluster: "c", Name: "p"}
	owner := driver.Ownership{Shard: ring.Shard("1"), Epoch: driver.Epoch{Term: 1, N: 1}}
	must(t, db.Claim(ctx, owner))
	record := func(seq int64) driver.Record { return driver.Record{Seq: seq, Name: "e", Data: []byte{1}} }
	write := driver.Write{Ownership: owner, Entity: "a", Events: []driver.Record{record(1), record(2)}}
	must(t, db.Commit(ctx, driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{write}}))
	write.After, write.Events = 2, []driver.Record{record(3)}
	write.Snapshot, write.Prune = &driver.Snapshot{Record: record(3)}, 1
	must(t, db.Commit(ctx, driver.Batch{Writer: "w", Number: 2, Writes: []driver.Write{write}}))
	_, err := db.ReleaseEvents(ctx, ring, 10)
	must(t, err)
	must(t, db.RegisterProjection(ctx, driver.Projection{ProjectionID: id, Type: "t", Workers: 1}))
	times, err := db.EventTimes(ctx, ring, []driver.Offset{{Shard: "1", Position: 2}})
	must(t, err)
	for _, c := range []struct {
		name             string
		position, stored int64
		time             driver.EventTime
		want             error
	}{
		{"another event", 2, 0, times[0] - 1, store.ErrConflict},
		{"an event in the place of a deleted one", 2, 0, driver.EventDeleted, store.ErrConflict},
		{"no event yet", 4, 0, times[0], store.ErrConflict},
		{"a deleted event", 1, 1, times[0] - 1, nil},
		{"the same event", 2, 2, times[0], nil},
	} {
		got := db.SaveOffsets(ctx, driver.Checkpoint{
			ProjectionID: id, Generation: 1, Worker: owner,
			Offsets: []driver.Offset{{Shard: "1", Position: c.position}}, Times: map[string]driver.EventTime{"1": c.time},
		})
		offsets, err := db.Offsets(ctx, id)
		must(t, err)
		if !errors.Is(got, c.want) || offsets[0].Position != c.stored {
			t.Errorf("%s: got %v and position %d, want %v and %d", c.name, got, offsets[0].Position, c.want, c.stored)
		}
	}
}
