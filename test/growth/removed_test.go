//go:build full || acceptance

package growth

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var lines = entity.NewStream[string]("lines")

func joinReports(t *testing.T, n *troupe.Node, name string, retention time.Duration) *workflow.Runs[string, string] {
	t.Helper()
	runs, err := workflow.New(name, func(w workflow.Ctx, text string) (string, error) {
		return workflow.Step(w, "write", func(ctx context.Context) (string, error) { return text, lines.Write(ctx, text) })
	}, workflow.Retention(retention)).Join(n, entity.Sharding{Shards: 4})
	check(t, err)
	return runs
}

var reportIDs = []string{"a", "b", "c", "d"} // one for each shard

func expectReports(t *testing.T, runs *workflow.Runs[string, string], text string) {
	t.Helper()
	for _, id := range reportIDs {
		check(t, runs.Start(t.Context(), id, text))
		if got, err := runs.Result(t.Context(), id); got != text || err != nil {
			t.Errorf("run %s returns %q, %v; want %q", id, got, err, text)
		}
	}
}

// withoutWorker returns a cluster of one program. Only node 1 had joined the workflow "report", and it has left.
func withoutWorker(t *testing.T, open func() store.Store) *troupetest.Cluster[int] {
	c := troupetest.New(t, 2, func(n *troupe.Node) (int, error) { return 0, lines.Join(n, entity.Sharding{Shards: 4}) },
		func(_ int, c *troupe.Config) { c.Store = open() })
	joinReports(t, c.Node(0), "other", day)
	expectReports(t, joinReports(t, c.Node(1), "report", 30*time.Second), "first")
	time.Sleep(time.Second)
	check(t, c.Leave(1))
	return c
}

func countStored(t *testing.T, n *troupe.Node, typ string) int {
	ids, _, err := paging.ListIDs(t.Context(), n.Store(), driver.TypeID{Cluster: n.Name(), Type: typ}, "", driver.MaxPage)
	check(t, err)
	return len(ids)
}

func TestWorkflowReturnsAfterItsRunsHaveExpired(t *testing.T) {
	test := func(t *testing.T, open func(*testing.T) store.Store) {
		synctest.Test(t, func(t *testing.T) {
			c := withoutWorker(t, func() store.Store { return open(t) })
			defer c.Close()
			expectStored := func(want int) {
				if runs, streams := countStored(t, c.Node(0), "workflow.report"), countStored(t, c.Node(0), "stream.lines"); runs != want || streams != want {
					t.Fatalf("%d runs and %d streams are stored, want %d", runs, streams, want)
				}
			}
			expectStored(len(reportIDs))
			time.Sleep(13 * time.Minute)
			expectStored(0)
			check(t, c.Restart(1))
			expectReports(t, joinReports(t, c.Node(1), "report", day), "second") // the worker returns
			expectReports(t, joinReports(t, c.Node(0), "report", day), "second") // the other node joins late
		})
	}
	t.Run("SQLite", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "test.db")
		test(t, func(t *testing.T) store.Store {
			db, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
			check(t, err)
			t.Cleanup(func() { db.Close() })
			return db
		})
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		d := newDatabase(t)
		test(t, func(t *testing.T) store.Store { return d.open(t) })
	})
}

// A deletionHook calls a function before each commit that deletes a run of "report". An error replaces the commit.
type deletionHook struct {
	*store.Memory
	before func() error
}

func (h *deletionHook) Commit(ctx context.Context, b driver.Batch) error {
	if b.TypeID().Type == "workflow.report" && b.Writes[0].Prune > 0 {
		if err := h.before(); err != nil {
			return err
		}
	}
	return h.Memory.Commit(ctx, b)
}

func TestReturningHostFencesTheExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		deleting, returned := make(chan struct{}), make(chan struct{})
		db := &deletionHook{store.NewMemory(), sync.OnceValue(func() error { close(deleting); <-returned; return nil })}
		c := withoutWorker(t, func() store.Store { return db })
		select {
		case <-deleting:
		case <-time.After(15 * time.Minute):
			t.Fatal("no run expires")
		}
		joinReports(t, c.Node(0), "report", day)
		time.Sleep(5 * time.Second)
		close(returned)
		idleMinute()
		if n := countStored(t, c.Node(0), "workflow.report"); n != len(reportIDs) {
			t.Errorf("%d runs are left under the longer retention, want all", n)
		}
	})
}

func TestFailedExpiryIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := make(chan error, 1)
		failure <- errors.Join(store.ErrUnknown, context.DeadlineExceeded)
		close(failure)
		db := &deletionHook{store.NewMemory(), func() error { return <-failure }}
		c := withoutWorker(t, func() store.Store { return db })
		for _, want := range []int{len(reportIDs), 0} {
			time.Sleep(13 * time.Minute)
			if n := countStored(t, c.Node(0), "workflow.report"); n != want {
				t.Errorf("%d runs are left, want %d", n, want)
			}
		}
	})
}
