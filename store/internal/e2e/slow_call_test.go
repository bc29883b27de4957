//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// A directStore has the optional interfaces that direct calls use.
type directStore interface {
	store.Store
	driver.Arbiter
	driver.InboxChecker
}

// A slowCallStore notices the commit with which a slow direct call answers its request. No other transaction of a
// diary acknowledges a message.
type slowCallStore struct {
	directStore
	withdraws bool        // the request becomes a dead letter just before that commit
	answered  atomic.Bool // that commit has begun
}

func (s *slowCallStore) CommitAll(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		if w.TypeID().Type != "diary" || len(w.Mail.Acks) == 0 {
			continue
		}
		s.answered.Store(true)
		if s.withdraws {
			request := driver.Message{Position: w.Mail.Acks[0].Position, Type: "diary", Entity: w.Entity, Error: "withdrawn"}
			if err := s.RecordFailure(ctx, w.TypeID().Cluster, request, true, 0); err != nil {
				return err
			}
		}
	}
	return s.directStore.CommitAll(ctx, b)
}

type lineAdded struct{ Line string }

// diaries are event-sourced entities with snapshots and an index. A run writes "first" and then "slow" into the diary
// with its own ID. The second call sets a reminder, which writes "reminded".
type diaries struct {
	node      *troupe.Node
	client    *entity.Client[[]string]
	runs      *workflow.Runs[entity.None, int]
	write     entity.Op[[]string, string, int]
	read      entity.ViewOp[[]string, entity.None, []string]
	lengths   *entity.Index[[]string, int]
	slowCalls atomic.Int64
}

func startDiaries(t *testing.T, db store.Store) *diaries {
	d := &diaries{node: startNode(t, db)}
	directtest.Always.Set(d.node)
	apply := func(lines *[]string, event any) { *lines = append(*lines, event.(lineAdded).Line) }
	typ := entity.EventSourced("diary", apply, entity.Event[lineAdded]("added"), entity.SnapshotEvery(1), entity.KeepEvents(1))
	d.lengths = entity.NewIndex(typ, "length", func(lines *[]string) ([]entity.IndexKey, int) {
		return []entity.IndexKey{{len(*lines)}}, len(*lines)
	})
	d.read = entity.View(typ, "read", func(lines *[]string, _ entity.None) ([]string, error) { return *lines, nil })
	d.write = entity.Method(typ, "write", func(lines *[]string, c entity.Ctx, line string) (int, error) {
		c.Emit(lineAdded{line})
		if line == "slow" {
			d.slowCalls.Add(1)
			d.write.Remind(c, "later", deliver.After(time.Millisecond), "reminded")
			time.Sleep(200 * time.Millisecond)
		}
		return len(*lines), nil
	})
	var err error
	d.client, err = typ.Join(d.node, entity.Sharding{Shards: 1})
	must(t, err)
	d.runs, err = workflow.New("entry", func(w workflow.Ctx, _ entity.None) (int, error) {
		if _, err := workflow.Call(w, "first", d.write, w.ID(), "first"); err != nil {
			return 0, err
		}
		return workflow.Call(w, "slow", d.write, w.ID(), "slow")
	}).Join(d.node, entity.Sharding{Shards: 1})
	must(t, err)
	return d
}

// overrun starts runs until a slow call tries to answer its request, and returns the ID of that run. The first run or
// a loaded machine may make the call as an ordinary request instead.
func (d *diaries) overrun(ctx context.Context, t *testing.T, db *slowCallStore) (id string) {
	for i := 0; !db.answered.Load(); i++ {
		id = fmt.Sprint("r", i)
		d.slowCalls.Store(0)
		must(t, d.runs.Start(ctx, id, entity.None{}))
		for ended := false; !ended && !db.answered.Load(); {
			must(t, ctx.Err())
			brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			_, err := d.runs.Result(brief, id)
			cancel()
			ended = err == nil
		}
	}
	return id
}

// await waits until a diary's lines and the values of its index entries are as wanted.
func (d *diaries) await(ctx context.Context, t *testing.T, id, want string) {
	t.Helper()
	for got := ""; got != want; time.Sleep(10 * time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatalf("got %q, want %q", got, want)
		}
		lines, _ := d.read(ctx, d.client, id, entity.None{}) // a failed read is repeated
		got = fmt.Sprint(lines)
		for e := range d.lengths.Find(ctx, d.client, entity.IndexQuery{}) {
			if e.ID == id {
				got += fmt.Sprint(" ", e.Value)
			}
		}
	}
}

func TestASlowDirectCallIsStoredOnlyWithItsRequest(t *testing.T) {
	for name, want := range map[string]string{"answered": "[first slow reminded] 3", "withdrawn": "[first] 1"} {
		t.Run(name, func(t *testing.T) {
			onEveryStore(t, func(t *testing.T, inner store.Store) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				db := &slowCallStore{directStore: inner.(directStore), withdraws: name == "withdrawn"}
				d := startDiaries(t, db)
				id := d.overrun(ctx, t, db)
				d.await(ctx, t, id, want)
				if calls := d.slowCalls.Load(); calls != 1 {
					t.Errorf("the slow method has run %d times", calls)
				}
				if !db.withdraws {
					if length, err := d.runs.Result(ctx, id); length != 2 || err != nil {
						t.Errorf("the run returns %d, %v", length, err)
					}
				}
				d.node.Kill()
				startDiaries(t, inner).await(ctx, t, id, want)
			})
		})
	}
}
