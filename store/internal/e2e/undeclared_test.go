//go:build full || acceptance

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var approval = workflow.NewSignal[int]("approval")

// approving returns a workflow whose runs wait for a signal, or stall if their input is true.
func approving(name string) *workflow.Workflow[bool, int] {
	return workflow.New(name, func(w workflow.Ctx, stall bool) (int, error) {
		if stall {
			panic("bug")
		}
		return approval.Wait(w, "approval", entity.Forever)
	})
}

func await(t *testing.T, what string, f func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !f(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timeout while waiting for %s", what)
		}
	}
}

func undeclared(n *troupe.Node) (texts []string) {
	for _, w := range n.Why().Waits {
		if w.What == workflow.WaitUndeclared {
			texts = append(texts, w.Why)
		}
	}
	return texts
}

// The second node has no durable type. The two names have the same checksum, so their markers are mixed.
func TestRemovedWorkflowsAreFound(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		old := startNode(t, db)
		for name, status := range map[string]workflow.Status{"plumless": workflow.Waiting, "buckeroo": workflow.Stalled} {
			runs, err := approving(name).Join(old, entity.Sharding{Shards: 2})
			must(t, err)
			for i := range 5 {
				must(t, runs.Start(t.Context(), fmt.Sprint(i), status == workflow.Stalled))
				await(t, "the status", func() bool { r, _ := runs.Status(t.Context(), fmt.Sprint(i)); return r.Status == status })
			}
		}
		must(t, old.Leave(t.Context()))

		n := startNode(t, db)
		handler, err := manage.Handler(n, manage.Options{})
		must(t, err)
		await(t, "both entries", func() bool { return len(undeclared(n)) == 2 })
		if texts := undeclared(n); slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(s, "5 unfinished runs") }) {
			t.Errorf("/why has %q, want 5 runs of each", texts)
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/workflows", nil))
		var doc manage.Workflows
		must(t, json.Unmarshal(w.Body.Bytes(), &doc))
		if all := doc.Workflows; len(all) != 2 || !all[0].Undeclared || all[0].Runs[workflow.Stalled] != 5 || all[1].Runs[workflow.Waiting] != 5 {
			t.Errorf("/workflows = %s", w.Body)
		}
	})
}

// A countingStore counts the requests that list messages or concern dead letters, and the dead letters
// that they read.
type countingStore struct {
	*storetest.Faulty
	listings, requests, rows atomic.Int64
}

func (s *countingStore) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	s.listings.Add(1)
	return s.Faulty.Pending(ctx, cluster, after, until, limit)
}

func (s *countingStore) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	s.listings.Add(1)
	return s.Faulty.Messages(ctx, cluster, after, limit)
}

func (s *countingStore) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]driver.Message, error) {
	page, err := s.Faulty.DeadLetters(ctx, cluster, after, limit)
	s.requests.Add(1)
	s.rows.Add(int64(len(page)))
	return page, err
}

func (s *countingStore) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	counts, err := s.Faulty.CountDeadLetters(ctx, cluster)
	s.requests.Add(1)
	for _, n := range counts {
		s.rows.Add(int64(n))
	}
	return counts, err
}

func (s *countingStore) EraseDeadLetters(ctx context.Context, r driver.TypeID, entity string) error {
	s.requests.Add(1)
	return s.Faulty.EraseDeadLetters(ctx, r, entity)
}

func TestSearchForUndeclaredWorkflowsIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, name := &countingStore{Faulty: storetest.NewFaulty(store.NewMemory())}, "old"
		join := func(n *troupe.Node) (*workflow.Runs[bool, int], error) { return approving(name).Join(n) }
		c := troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store = db })
		inTenMinutes := func() int64 {
			time.Sleep(2 * time.Minute) // a start lists the stalled runs once, after a minute
			db.listings.Store(0)
			time.Sleep(10 * time.Minute)
			return db.listings.Load()
		}
		must(t, c.App(0).Start(t.Context(), "a", false))
		const own = 600 + 120 + 60 // the inbox, stalled runs and lost work
		if n := inTenMinutes(); n > own {
			t.Errorf("%d queries with a declared workflow, want at most %d", n, own)
		}
		name = "new"
		must(t, c.Restart(0))
		if n := inTenMinutes(); n > own+120 || len(undeclared(c.Node(0))) != 1 {
			t.Errorf("%d queries and the entries %q; want at most %d and one", n, undeclared(c.Node(0)), own+120)
		}
		retired, err := workflow.JoinRetired(c.Node(0), "old")
		must(t, err)
		must(t, retired.Terminate(t.Context(), "a", ""))
		must(t, c.Restart(0))
		if n := inTenMinutes(); n > own || len(undeclared(c.Node(0))) != 0 {
			t.Errorf("%d queries and the entries %q after the last run; want at most %d and none", n, undeclared(c.Node(0)), own)
		}
	})
}

// bury stores a dead letter for each of the entities.
func bury(t *testing.T, db driver.Inbox, ring driver.TypeID, ids []string) {
	b := driver.MessageBatch{TypeID: ring, Writer: ring.Type + ids[0], Number: 1, Limit: driver.Backlog{Messages: 9, Bytes: 9}}
	for _, id := range ids {
		b.Messages = append(b.Messages, driver.Message{Type: ring.Type, Entity: id, Position: driver.Position{Due: 1 << 56}})
	}
	must(t, db.Enqueue(t.Context(), b))
	pages, err := db.Receive(t.Context(), ring, ids, 1<<56)
	must(t, err)
	for _, page := range pages {
		must(t, db.RecordFailure(t.Context(), ring.Cluster, page.Messages[0], true, 0))
	}
}

func TestDeletingManyRunsIsLinear(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		deleteManyRuns(t, &countingStore{Faulty: storetest.NewFaulty(db)})
	})
}

func deleteManyRuns(t *testing.T, db *countingStore) {
	const deleted, kept = 60, 20
	n := startNode(t, db)
	runs, err := approving("flow").Join(n, entity.Sharding{Shards: 2})
	must(t, err)
	const token = "a-token-of-sufficient-length"
	handler, err := manage.Handler(n, manage.Options{Token: token, OpenReads: true})
	must(t, err)
	ids := make([]string, deleted+kept)
	for i := range ids {
		ids[i] = fmt.Sprint(i)
		must(t, runs.Start(t.Context(), ids[i], false))
	}
	bury(t, db, driver.TypeID{Cluster: n.Name(), Type: "workflow.flow"}, ids)
	bury(t, db, driver.TypeID{Cluster: n.Name(), Type: "other"}, ids)

	db.requests.Store(0)
	db.rows.Store(0)
	began := time.Now()
	for _, id := range ids[:deleted/2] {
		must(t, runs.Delete(t.Context(), id))
	}
	for _, id := range ids[deleted/2 : deleted] { // as the CLI and the dashboard do in bulk
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/workflows/flow/run?id="+id, strings.NewReader("operation=Delete&expect=any"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Authorization", "Bearer "+token)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Fatalf("delete %s: %d %s", id, w.Code, w.Body)
		}
	}
	rounds := 1 + int64(time.Since(began)/(5*time.Second)) // of the node's own count and sweep
	requests, rows := db.requests.Load(), db.rows.Load()
	if requests > deleted+3*rounds || rows > 2*2*int64(len(ids))*rounds {
		t.Errorf("%d deletions made %d requests for dead letters, and read %d", deleted, requests, rows)
	}
	counts, err := db.CountDeadLetters(t.Context(), n.Name())
	if err != nil || counts["workflow.flow"] != kept || counts["other"] != len(ids) {
		t.Errorf("dead letters that remain: %v, %v; want %d of the workflow and %d others", counts, err, kept, len(ids))
	}
	left, err := db.Messages(t.Context(), n.Name(), driver.Position{}, driver.MaxPage)
	must(t, err)
	for _, m := range left {
		if slices.Contains(ids[:deleted], m.Entity) {
			t.Errorf("the deleted run %s has left the reminder %q", m.Entity, m.Reminder)
		}
	}
}

func TestARenamedTaskIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, desks := store.NewMemory(), entity.Stored[int]("desk")
		old, renamed := entity.NewTask[int, int]("mail"), entity.NewTask[int, int]("email")
		done := entity.Method(desks, "done", func(n *int, _ entity.Ctx, _ entity.Result[int]) (int, error) { return *n, nil })
		open := entity.Method(desks, "open", func(_ *int, c entity.Ctx, n int) (int, error) { entity.Start(c, old, n, done); return n, nil })
		task, few := old, entity.Sharding{Shards: 2}
		c := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[int], error) {
			must(t, task.Join(n, func(ctx context.Context, i int) (int, error) {
				if i%2 == 0 {
					<-ctx.Done()
				}
				return 0, entity.ErrTemporary
			}, few))
			return desks.Join(n, few)
		}, func(_ int, c *troupe.Config) { c.Store = db })
		for i := range 50 {
			_, err := open(t.Context(), c.App(0), "a", i)
			must(t, err)
		}
		for i, named := range []bool{false, true, false} { // one node is renamed, both are, and one is rolled back
			task = []*entity.Task[int, int]{renamed, renamed, old}[i]
			must(t, c.Leave(i%2))
			must(t, c.Restart(i%2))
			time.Sleep(30 * time.Second)
			for node := range 2 {
				why := fmt.Sprint(c.Node(node).Why().Waits)
				if strings.Contains(why, `no member declares task "mail", which has 50 open`) != named {
					t.Errorf("after deployment %d, /why of node %d has %s", i, node, why)
				}
			}
		}
	})
}
