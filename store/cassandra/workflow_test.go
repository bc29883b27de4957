//go:build acceptance

package cassandra_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

func (k keyspace) fullNode(t *testing.T) (context.Context, *troupe.Node) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	n := must(troupe.Start(ctx, besideOthers(troupe.Config{Name: rand.Text(), Store: k.open(t), NoFastFailover: true, Log: slog.New(slog.DiscardHandler)})))
	t.Cleanup(n.Kill)
	return ctx, n
}

// rewrittenRun restarts a large run, which writes its whole log in one commit.
func (k keyspace) rewrittenRun(t *testing.T) {
	const pageSize = 900 << 10
	ctx, n := k.fullNode(t)
	count := size(6, 35)
	runs := must(workflow.New("flow", func(w workflow.Ctx, _ int) (int, error) {
		pages, err := workflow.Each(w, "pages", make([]int, count), 2, func(w workflow.Ctx, _ int) ([]byte, error) {
			return workflow.Step(w, "read", func(context.Context) ([]byte, error) { return make([]byte, pageSize), nil })
		})
		if err != nil {
			return 0, err
		}
		return workflow.Step(w, "total", func(context.Context) (int, error) { return len(pages) * len(pages[count-1]), nil })
	}).Join(n))
	must(0, runs.Start(ctx, "a", 0))
	must(runs.Result(ctx, "a"))
	must(runs.Restart(ctx, "a", workflow.From("total")))
	if got, err := runs.Result(ctx, "a"); got != count*pageSize || err != nil {
		t.Errorf("result after a restart: %d, %v", got, err)
	}
	must(0, runs.Delete(ctx, "a"))
	if _, err := runs.Result(ctx, "a"); !errors.Is(err, workflow.ErrNotFound) {
		t.Errorf("result after the deletion: %v", err)
	}
}

// burst starts more runs at once than the server can commit within the timeout of a batch.
func (k keyspace) burst(t *testing.T) {
	if !*large {
		t.Skip("run make cassandra-large")
	}
	ctx, n := k.fullNode(t)
	client, runs := must(lists.Join(n)), must(saga.Join(n))
	var all sync.WaitGroup
	for i := range 2000 {
		all.Go(func() {
			id := fmt.Sprint(i)
			err := runs.Start(ctx, id, id)
			_, failed := runs.Result(ctx, id)
			got, unread := items(ctx, client, id, 0)
			if err := errors.Join(err, failed, unread); err != nil || fmt.Sprint(got) != "[1 2]" {
				t.Errorf("run %s: %v, %v", id, got, err)
			}
		})
	}
	all.Wait()
}

func (k keyspace) expiry(t *testing.T) {
	ctx, n := k.fullNode(t)
	carts := entity.Stored[int]("cart", entity.Expire(time.Second), entity.Purge())
	fill := entity.Method(carts, "fill", func(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil })
	client := must(carts.Join(n))
	must(fill(ctx, client, "a", 5))
	eventually(t, "purged", 1, func() any {
		_, purged, err := n.Store().Purge(ctx, driver.TypeID{Cluster: n.Name(), Type: "cart"}, "", 10, time.Now().Add(48*time.Hour))
		return must(purged, err)
	})
	if got, err := fill(ctx, client, "a", 1); got != 1 || err != nil {
		t.Errorf("a call after the purge = %d, %v", got, err)
	}
}

// removedWorkflow finds the run of a workflow that is no longer declared, and deletes it with its dead letter.
func (k keyspace) removedWorkflow(t *testing.T) {
	ctx, old := k.fullNode(t)
	db, ring := k.open(t), driver.TypeID{Cluster: old.Name(), Type: "workflow.old"}
	await := func(what string, f func() bool) {
		for ; !f(); time.Sleep(100 * time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatalf("timeout while waiting for %s", what)
			}
		}
	}
	wait := func(w workflow.Ctx, _ int) (int, error) {
		return workflow.NewSignal[int]("go").Wait(w, "go", entity.Forever)
	}
	runs := must(workflow.New("old", wait).Join(old))
	must(0, runs.Start(ctx, "a", 0))
	await("the run to wait", func() bool { return must(runs.Status(ctx, "a")).Status == workflow.Waiting })
	must(0, old.Leave(ctx))
	for _, id := range []string{"a", "b"} {
		messages := []driver.Message{{Type: ring.Type, Entity: id}}
		must(0, db.Enqueue(ctx, driver.MessageBatch{TypeID: ring, Writer: rand.Text(), Number: 1, Limit: driver.Backlog{Messages: 9, Bytes: 9}, Messages: messages}))
		must(0, db.RecordFailure(ctx, ring.Cluster, must(db.Receive(ctx, ring, []string{id}, 1))[0].Messages[0], true, 0))
	}

	n := must(troupe.Start(ctx, besideOthers(troupe.Config{Name: old.Name(), Store: db, NoFastFailover: true, Log: slog.New(slog.DiscardHandler)})))
	t.Cleanup(n.Kill)
	must(workflow.New("new", wait).Join(n))
	reported := func() bool {
		return slices.ContainsFunc(n.Why().Waits, func(w troupe.Wait) bool { return w.What == workflow.WaitUndeclared })
	}
	await("the entry in /why", reported)
	must(0, must(workflow.JoinRetired(n, "old")).Delete(ctx, "a"))
	await("the entry to go away", func() bool { return !reported() })
	if left := must(db.DeadLetters(ctx, ring.Cluster, 0, 9)); len(left) != 1 || left[0].Entity != "b" {
		t.Errorf("dead letters after the deletion of a: %v, want that of b", left)
	}
}
