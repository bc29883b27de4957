package manage

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// workRoutes serves /tasks, /attempts and /schedules.
type workRoutes struct{ node *troupe.Node }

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

func (x workRoutes) listTasks(r *http.Request) (any, error) {
	ctx, q, withArguments := r.Context(), r.URL.Query(), hasToken(r)
	_, limit, err := pageOf(url.Values{"limit": q["limit"]})
	if err != nil {
		return nil, err
	}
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
}

// taskIDs passes over the rows of tasks that have ended and are not yet purged, for a limited time.
func (x workRoutes) taskIDs(ctx context.Context, name, after string, limit int) (ids []string, next string, _ error) {
	ring := driver.TypeID{Cluster: x.node.Name(), Type: inbox.TaskPrefix + name}
	for began := time.Now(); ; after = next {
		page, following, err := paging.ListIDs(ctx, x.node.Store(), ring, after, driver.MaxPage)
		ids, next = append(ids, page...), following
		if len(ids) > limit {
			return ids[:limit], store.EntityKey(ids[limit-1]), nil
		} else if err != nil || next == "" || time.Since(began) > searchFor {
			return ids, next, err
		}
	}
}

func (x workRoutes) cancelTask(r *http.Request) (any, error) {
	id := r.URL.Query().Get("id")
	name, _, _ := strings.Cut(id, ":")
	tasks, err := tasksNamed(x.node, name)
	if err != nil {
		return nil, err
	}
	return messageBody{"The task is cancelled"}, tasks.Cancel(r.Context(), id)
}

func (x workRoutes) listSchedules(r *http.Request) (any, error) {
	all, err := readEach(workflow.Managers(x.node), func(m *workflow.Manager) (console.Schedule, error) {
		return runentity.StoredSchedule(r.Context(), runentity.HostOf(x.node.Component, m.Name()))
	})
	return map[string]any{"schedules": slices.DeleteFunc(all, func(s console.Schedule) bool { return s.Rule == "" })}, err
}

// endAttempts has all members end their hanging attempts of one workflow or task.
func (x workRoutes) endAttempts(r *http.Request) (any, error) {
	typ, view := r.URL.Query().Get("type"), x.node.View()
	if !strings.HasPrefix(typ, workflow.TypePrefix) && !strings.HasPrefix(typ, inbox.TaskPrefix) || !utf8.ValidString(typ) {
		return nil, badRequest("type must be workflow.NAME or task.NAME")
	}
	ended, missed := 0, ""
	for i, answer := range askMembers(r.Context(), x.node, view, reportRequest{EndHanging: typ}) {
		if answer.Ended == nil {
			missed += fmt.Sprintf("; %s has not answered", view.Members[i].Address)
		} else {
			ended += *answer.Ended
		}
	}
	return messageBody{fmt.Sprint("Hanging attempts that were ended: ", ended, missed)}, nil
}
