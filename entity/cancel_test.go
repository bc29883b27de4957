//go:build full || acceptance

package entity_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// A desk is an entity with tasks, requests and reminders that all end in the method "done".
// Nodes 0 and 1 host it, and node 2 has not joined its type.
type desk struct {
	*troupetest.Cluster[*entity.Client[[]string]]
	t     *testing.T
	open  map[string]entity.Op[[]string, string, string] // by kind; returns the name of the reminder
	busy  entity.Op[[]string, time.Duration, entity.None]
	lines entity.ViewOp[[]string, entity.None, []string]
	runs  atomic.Int32 // of "done", which takes 4 s
}

const deskDelay = 10 * time.Second // from opening to "done"

func newDesk(t *testing.T) *desk {
	d, none, db := &desk{t: t}, entity.None{}, store.NewMemory()
	typ, clerks := entity.Stored[[]string]("desk"), entity.Stored[int]("clerk")
	job := entity.NewTask[string, string]("job")
	work := func(ctx context.Context, text string) (string, error) { return text, sleep(ctx, deskDelay) }
	answer := entity.Method(clerks, "answer", func(_ *int, c entity.Ctx, text string) (string, error) { return work(c, text) })
	done := entity.Method(typ, "done", func(s *[]string, c entity.Ctx, r entity.Result[string]) (entity.None, error) {
		d.runs.Add(1)
		*s = append(*s, r.Value)
		return none, sleep(c, 4*time.Second)
	})
	remind := func(s deliver.Schedule) func(*[]string, entity.Ctx, string) (string, error) {
		return func(_ *[]string, c entity.Ctx, text string) (string, error) {
			done.Remind(c, text, s, entity.Result[string]{Value: text})
			return text, nil
		}
	}
	d.open = map[string]entity.Op[[]string, string, string]{
		"task": entity.Method(typ, "task", func(_ *[]string, c entity.Ctx, text string) (string, error) {
			return "troupe.open:" + string(entity.Start(c, job, text, done)), nil
		}),
		"request": entity.Method(typ, "request", func(_ *[]string, c entity.Ctx, text string) (string, error) {
			return "troupe.open:" + string(entity.Request(c, answer, rand.Text(), text, done)), nil
		}),
		"reminder":  entity.Method(typ, "reminder", remind(deliver.After(deskDelay))),
		"repeating": entity.Method(typ, "repeating", remind(deliver.Every(deskDelay))),
	}
	d.busy = entity.Method(typ, "busy", func(_ *[]string, c entity.Ctx, d time.Duration) (entity.None, error) { return none, sleep(c, d) })
	d.lines = entity.View(typ, "lines", func(s *[]string, _ entity.None) ([]string, error) { return *s, nil })
	var started atomic.Int32
	d.Cluster = troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[[]string], error) {
		if started.Add(1) == 3 {
			return nil, nil
		}
		sharding := entity.Sharding{Shards: 4, Role: "host"}
		if err := job.Join(n, work, sharding); err != nil {
			return nil, err
		}
		if _, err := clerks.Join(n, sharding); err != nil {
			return nil, err
		}
		return typ.Join(n, sharding)
	}, func(i int, c *troupe.Config) {
		c.Store = db
		if i < 2 {
			c.Roles = []string{"host"}
		}
	})
	return d
}

func (d *desk) start(kind, text string) string {
	name, err := d.open[kind](d.t.Context(), d.App(0), "a", text)
	equal(d.t, err, nil)
	return name
}

func (d *desk) cancel(node int, name string) {
	equal(d.t, deliver.CancelReminder(d.t.Context(), d.Node(node), "desk", "a", name), nil)
}

func (d *desk) expect(lines string, runs int32) {
	d.t.Helper()
	got, err := d.lines(d.t.Context(), d.App(0), "a", entity.None{})
	if fmt.Sprint(got) != lines || err != nil || d.runs.Load() != runs {
		d.t.Errorf("stored %v, %v after %d runs; want %s after %d", got, err, d.runs.Load(), lines, runs)
	}
}

func TestOperatorCancelsForAnEntityInMemory(t *testing.T) {
	for _, kind := range []string{"task", "request", "reminder", "repeating"} {
		bubble(t, kind, func(t *testing.T) {
			d, runs := newDesk(t), int32(0)
			for operator := range 3 {
				name := d.start(kind, "early")
				d.cancel(operator, name)
				time.Sleep(2 * deskDelay)
				d.expect("[]", runs)

				name = d.start(kind, "in the mailbox")
				equal(t, d.busy.Tell(t.Context(), d.App(0), "a", deskDelay+3*time.Second), nil)
				time.Sleep(deskDelay + 2*time.Second)
				d.cancel(operator, name)
				time.Sleep(2 * deskDelay)
				d.expect("[]", runs)

				name = d.start(kind, "running")
				time.Sleep(deskDelay + 2*time.Second)
				d.cancel(operator, name)
				time.Sleep(2 * deskDelay)
				runs++
				d.expect("[]", runs)
			}
			d.cancel(2, d.start(kind, "again"))
			d.start(kind, "again")
			time.Sleep(deskDelay + 6*time.Second)
			d.expect("[again]", runs+1)
		})
	}
}

// The results wait in the inbox, and are then read together.
func TestOperatorCancelsOneOfSeveralResults(t *testing.T) {
	for operator := range 3 {
		bubble(t, operator, func(t *testing.T) {
			d := newDesk(t)
			var names []string
			for i := range 4 {
				names = append(names, d.start("task", fmt.Sprint(i)))
				time.Sleep(100 * time.Millisecond)
			}
			time.Sleep(deskDelay + 5*time.Second) // the method of result 1 is running
			d.cancel(operator, names[2])
			time.Sleep(2 * deskDelay)
			d.expect("[0 1 3]", 3)
		})
	}
}
