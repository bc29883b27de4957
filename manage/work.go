package manage

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// workRoutes serves /tasks and /schedules.
type workRoutes struct {
	node  *troupe.Node
	guard guard
}

func tasksNamed(n *troupe.Node, name string) (console.Tasks, error) {
	if typ := console.Find(n.Component, console.TasksOf(name)); typ != nil {
		return typ.Tasks, nil
	}
	return nil, badRequest("this node has joined no task %.100q", name)
}

// describeTask returns a task without a status if it is not stored.
func describeTask(ctx context.Context, tasks console.Tasks, id string, withArgument bool) (console.Task, error) {
	task, err := tasks.Describe(ctx, id)
	if errors.Is(err, persist.ErrUnreadable) {
		return console.Task{ID: id, Status: "failing", Error: err.Error()}, nil
	} else if errors.Is(err, console.ErrNoTask) {
		return console.Task{ID: id}, nil
	}
	shown := argumentExcerpt(task.Argument)
	task.Argument = nil
	if withArgument && shown != nil {
		task.Argument = shown
	}
	return task, err
}

func (x workRoutes) listTasks(w http.ResponseWriter, r *http.Request) {
	q, withArguments := r.URL.Query(), r.Header.Get("Authorization") != ""
	if withArguments && !x.guard.admitsToData(w, r) {
		return
	}
	_, limit, ok := pageOf(w, url.Values{"limit": q["limit"]})
	if !ok {
		return
	}
	respond(w, r, func(ctx context.Context) (any, error) {
		tasks, err := tasksNamed(x.node, q.Get("name"))
		if err != nil {
			return nil, err
		}
		ids, next, err := x.taskIDs(ctx, q.Get("name"), q.Get("after"), limit)
		if err != nil {
			return nil, err
		}
		found, err := readEach(ids, func(id string) (console.Task, error) { return describeTask(ctx, tasks, id, withArguments) })
		return console.TaskPage{Tasks: slices.DeleteFunc(found, func(t console.Task) bool { return t.Status == "" }), Next: next}, err
	})
}

// taskIDs passes over the rows of tasks that have ended and are not yet purged, for a limited time.
func (x workRoutes) taskIDs(ctx context.Context, name, after string, limit int) (ids []string, next string, _ error) {
	ring := store.Ring{Cluster: x.node.Name(), Type: inbox.TaskPrefix + name}
	for began := time.Now(); ; after = next {
		page, following, err := store.ListIDs(ctx, x.node.Store(), ring, after, store.MaxPage)
		ids, next = append(ids, page...), following
		if len(ids) > limit {
			return ids[:limit], store.EntityKey(ids[limit-1]), nil
		} else if err != nil || next == "" || time.Since(began) > searchFor {
			return ids, next, err
		}
	}
}

func (x workRoutes) cancelTask(w http.ResponseWriter, r *http.Request) {
	respond(w, r, func(ctx context.Context) (any, error) {
		id := r.URL.Query().Get("id")
		name, _, _ := strings.Cut(id, ":")
		tasks, err := tasksNamed(x.node, name)
		if err != nil {
			return nil, err
		}
		return map[string]string{"message": "The task is cancelled"}, tasks.Cancel(ctx, id)
	})
}

func (x workRoutes) listSchedules(w http.ResponseWriter, r *http.Request) {
	respond(w, r, func(ctx context.Context) (any, error) {
		all, err := readEach(workflow.Managers(x.node), func(m *workflow.Manager) (console.Schedule, error) {
			return runentity.StoredSchedule(ctx, runentity.HostOf(x.node.Component, m.Name()))
		})
		return map[string]any{"schedules": slices.DeleteFunc(all, func(s console.Schedule) bool { return s.Rule == "" })}, err
	})
}
