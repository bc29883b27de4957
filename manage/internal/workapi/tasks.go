package workapi

import (
	"cmp"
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
	"github.com/troupe-go/troupe/internal/operations/inventory"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// Tasks serves the tasks of entities, and the schedules and attempts of workflows.
type Tasks struct{ Node *troupe.Node }

// tasksNamed returns the tasks of one kind, if this node has joined it.
func tasksNamed(n *troupe.Node, name string) (console.Tasks, error) {
	if typ := console.Find(n.Component, console.TasksOf(name)); typ != nil {
		return typ.Tasks, nil
	}
	return nil, web.BadRequest("this node has joined no task %.100q", name)
}

// describeTask reads one task. The result has no status if the task is not stored.
func describeTask(ctx context.Context, tasks console.Tasks, id string, withArgument bool) (console.Task, error) {
	task, err := tasks.Describe(ctx, id)
	if errors.Is(err, persist.ErrUnreadable) {
		return console.Task{ID: id, Status: "failing", Error: err.Error()}, nil
	} else if errors.Is(err, console.ErrNoTask) {
		return console.Task{ID: id}, nil
	}
	shown := display.ArgumentExcerpt(task.Argument)
	task.Argument = nil
	if withArgument && shown != nil {
		task.Argument = shown
	}
	return task, err
}

// List returns a page of the unfinished tasks of ?name=. Their arguments need the token.
func (x Tasks) List(r *http.Request) (any, error) {
	ctx, q, withArguments := r.Context(), r.URL.Query(), web.AudienceOf(r).HasToken
	_, limit, err := web.PageOf(url.Values{"limit": q["limit"]})
	if err != nil {
		return nil, err
	}
	tasks, err := tasksNamed(x.Node, q.Get("name"))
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

// taskIDs returns a page of the IDs of stored tasks. It passes over the rows of tasks that have
// ended and are not yet purged, for a limited time.
func (x Tasks) taskIDs(ctx context.Context, name, after string, limit int) (ids []string, next string, _ error) {
	ring := driver.TypeID{Cluster: x.Node.Name(), Type: inbox.TaskPrefix + name}
	for began := time.Now(); ; after = next {
		page, following, err := paging.ListIDs(ctx, x.Node.Store(), ring, after, driver.MaxPage)
		ids, next = append(ids, page...), following
		if len(ids) > limit {
			return ids[:limit], store.EntityKey(ids[limit-1]), nil
		} else if err != nil || next == "" || time.Since(began) > searchFor {
			return ids, next, err
		}
	}
}

// Cancel cancels the task ?id=, which begins with the name of its kind.
func (x Tasks) Cancel(r *http.Request) (any, error) {
	id := r.URL.Query().Get("id")
	name, _, _ := strings.Cut(id, ":")
	tasks, err := tasksNamed(x.Node, name)
	if err != nil {
		return nil, err
	}
	return web.Message("The task is cancelled"), tasks.Cancel(r.Context(), id)
}

// DescribeCancel returns the audit text of [Tasks.Cancel]. It has only the task's kind, because the rest
// of the ID may name an entity.
func DescribeCancel(r *http.Request) string {
	kind, _, _ := strings.Cut(r.URL.Query().Get("id"), ":")
	return "cancel a task " + kind
}

// Schedules returns the schedules of the workflows that this node has joined.
func (x Tasks) Schedules(r *http.Request) (any, error) {
	all, err := readEach(workflow.Managers(x.Node), func(m *workflow.Manager) (console.Schedule, error) {
		return runentity.StoredSchedule(r.Context(), runentity.HostOf(x.Node.Component, m.Name()))
	})
	return map[string]any{"schedules": slices.DeleteFunc(all, func(s console.Schedule) bool { return s.Rule == "" })}, err
}

// EndAttempts makes all members end their hanging attempts of one workflow or task.
func (x Tasks) EndAttempts(r *http.Request) (any, error) {
	typ, view := r.URL.Query().Get("type"), x.Node.View()
	if !strings.HasPrefix(typ, workflow.TypePrefix) && !strings.HasPrefix(typ, inbox.TaskPrefix) || !utf8.ValidString(typ) {
		return nil, web.BadRequest("type must be workflow.NAME or task.NAME")
	}
	ended, missed := 0, ""
	for i, answer := range report.AskToEndHanging(r.Context(), x.Node, view, typ) {
		if answer.Err != nil {
			missed += fmt.Sprintf("; %s has not answered", view.Members[i].Address)
		} else {
			ended += answer.Value
		}
	}
	return web.Message(fmt.Sprint("Hanging attempts that were ended: ", ended, missed)), nil
}

// OpenTasks describes the tasks and requests of an entity, given the reminders that it keeps for them.
func OpenTasks(ctx context.Context, n *troupe.Node, reminders []driver.Message) ([]console.Task, error) {
	return readEach(reminders, func(m driver.Message) (console.Task, error) { return showOpenTask(ctx, n, m) })
}

// showOpenTask describes the task or the request for which an entity keeps a reminder.
func showOpenTask(ctx context.Context, n *troupe.Node, reminder driver.Message) (task console.Task, err error) {
	id, kind := inventory.TaskOf(reminder)
	if kind == "" {
		return showRequest(n, id, reminder), nil
	}
	if tasks, unknown := tasksNamed(n, kind); unknown == nil {
		task, err = describeTask(ctx, tasks, id, true)
	}
	task.ID, task.Status = id, cmp.Or(task.Status, "open") // its start or its result is on the way
	return task, err
}

// showRequest describes a request whose answer an entity awaits, with the run that is to give it.
func showRequest(n *troupe.Node, id string, reminder driver.Message) console.Task {
	var arg any
	if typ := console.Find(n.Component, reminder.Type); typ != nil {
		_, arg = typ.Message(reminder.Data)
	}
	run, _ := arg.(console.AwaitedRun)
	runType, runID, _ := strings.Cut(string(run), "/")
	return console.Task{ID: id, Status: "request", RunType: runType, RunID: url.QueryEscape(runID)}
}
