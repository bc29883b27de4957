// Workload is a node that performs the operations of TestWorkloadAcrossReleases in examples/internal/faulttest.
// It is built against both a release and the working tree.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	_ "github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/workflow"
)

// An op is operation N of a client. The test describes its fields.
type op struct {
	Client, Kind, Ledger string
	N, Step, Calls, Of   int
	Takes                time.Duration
	FailsOnce, Refused   bool
}

func (o op) id() string { return fmt.Sprint(o.Client, "-", o.N) }

// An event of a board says that operation N has started, was cancelled or has ended.
type event struct {
	What     string
	N, Value int
	Task     entity.TaskID
}

type board struct{ Events []event }

const (
	errRefused = entity.Error("refused")
	refused    = -1 // the value of errRefused
	failed     = -2 // the value of any other error
)

func valueOf(value int, err error) int {
	switch {
	case errors.Is(err, errRefused):
		return refused
	case err != nil:
		return failed
	}
	return value
}

var (
	quickly = entity.Backoff(50*time.Millisecond, 200*time.Millisecond)
	chore   = entity.NewTask[op, int]("chore", quickly)

	// A ledger lists the operations applied to it, and answers each with its position.
	ledgers = entity.Stored[[]op]("ledger")
	entries = entity.View(ledgers, "entries", func(l *[]op, _ entity.None) ([]op, error) { return slices.Clone(*l), nil })
	add     = entity.Method(ledgers, "add", func(l *[]op, _ entity.Ctx, o op) (int, error) {
		if o.Refused {
			return 0, errRefused
		}
		*l = append(*l, o)
		return len(*l), nil
	})

	boards = entity.EventSourced("board", func(b *board, e any) { b.Events = append(b.Events, e.(event)) }, entity.Event[event]("event"))
	events = entity.View(boards, "events", func(b *board, _ entity.None) ([]event, error) { return slices.Clone(b.Events), nil })
	apply  = entity.Method(boards, "apply", (*board).apply)
	ended  = entity.Method(boards, "ended", func(b *board, c entity.Ctx, r entity.Result[int]) (entity.None, error) {
		started := b.Events[slices.IndexFunc(b.Events, func(e event) bool { return e.Task == r.Task })]
		c.Emit(event{What: "ended", N: started.N, Value: valueOf(r.Value, r.Err)})
		return entity.None{}, nil
	})

	flow = workflow.New("flow", callAndStep)
)

func (b *board) apply(c entity.Ctx, o op) (int, error) {
	switch o.Kind {
	case "task":
		c.Emit(event{What: "started", N: o.N, Task: entity.Start(c, chore, o, ended)})
	case "request":
		c.Emit(event{What: "started", N: o.N, Task: entity.Request(c, add, o.Ledger, o, ended)})
	case "message":
		return 0, add.SendDurable(c, ledgers.On(c), o.Ledger, o)
	case "cancel":
		own := slices.DeleteFunc(slices.Clone(b.Events), func(e event) bool { return e.N != o.Of })
		if len(own) == 1 {
			c.CancelTask(own[0].Task)
			c.Emit(event{What: "cancelled", N: o.Of})
		}
	}
	return 0, nil
}

// work returns 1 for a task's local attempt, and otherwise 0.
func work(ctx context.Context, o op) (int, error) {
	select {
	case <-time.After(o.Takes):
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	switch {
	case o.FailsOnce && entity.TaskAttempt(ctx) == 1:
		return 0, errors.New("busy")
	case o.Kind == "task" && isLocal():
		return 1, nil
	}
	return 0, nil
}

var creator = regexp.MustCompile(`created by .* in (goroutine \d+)`)

// isLocal reports whether this attempt has begun on its caller's node, without the task's entity. No API
// shows that, so it reads the stack of the goroutine that has started this one.
func isLocal() bool {
	buffer := make([]byte, 4<<20)
	stacks := string(buffer[:runtime.Stack(buffer, true)]) // this goroutine's comes first
	_, stack, _ := strings.Cut(stacks, "\n"+creator.FindStringSubmatch(stacks)[1]+" [")
	stack, _, _ = strings.Cut(stack, "\n\n")
	return strings.Contains(stack, "localAttempt")
}

// callAndStep returns the answers to its calls. A step follows every other call.
func callAndStep(w workflow.Ctx, o op) (answers []int, _ error) {
	for ; o.Step < o.Calls; o.Step++ {
		answers = append(answers, valueOf(workflow.Call(w, fmt.Sprint("call ", o.Step), add, o.Ledger, o)))
		if (o.N+o.Step)%2 == 0 {
			continue
		}
		arg := o
		_, err := workflow.Step(w, fmt.Sprint("step ", o.Step), func(ctx context.Context) (int, error) { return work(ctx, arg) }, quickly)
		if err != nil {
			return nil, err
		}
	}
	return answers, nil
}

type node struct {
	*app.Node
	ledgers *entity.Client[[]op]
	boards  *entity.Client[board]
	runs    *workflow.Runs[op, []int]
}

func (n node) perform(r *http.Request) (any, error) {
	var o op
	if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
		return nil, err
	}
	keyed := entity.WithKey(r.Context(), o.id())
	switch o.Kind {
	case "run":
		return 0, n.runs.Start(r.Context(), o.id(), o)
	case "durable":
		return 0, add.SendDurable(keyed, n.ledgers, o.Ledger, o)
	case "call":
		position, err := add(keyed, n.ledgers, o.Ledger, o)
		if errors.Is(err, errRefused) {
			return refused, nil
		}
		return position, err
	}
	return apply(keyed, n.boards, o.Client, o)
}

// left lists messages, dead letters, open runs and the reminders of open tasks. It activates no entity.
func (n node) left(r *http.Request) (any, error) {
	var left []string
	for after := (driver.Position{}); ; {
		page, err := n.Store().(driver.Inbox).Messages(r.Context(), n.Name(), after, 1000)
		if err != nil {
			return nil, err
		}
		if len(page) == 0 {
			break
		}
		for _, m := range page {
			ofRun := m.Reminder != "" && strings.HasPrefix(m.Type, workflow.TypePrefix)
			if !ofRun || time.Until(time.UnixMicro(m.Due)) < time.Hour { // ended runs keep distant reminders
				left = append(left, fmt.Sprintf("message to %s %s, reminder %q, error %q", m.Type, m.Entity, m.Reminder, m.Error))
			}
		}
		after = page[len(page)-1].Position
	}
	letters, err := deliver.DeadLetters(r.Context(), n.Node.Node, 0, 20)
	for _, letter := range letters {
		left = append(left, fmt.Sprintf("dead letter %+v", letter))
	}
	for _, status := range slices.DeleteFunc(workflow.Statuses(), workflow.Status.Finished) {
		for run, err := range n.runs.List(r.Context(), status, 0) {
			if err != nil {
				return nil, err
			}
			left = append(left, fmt.Sprint("run ", run.ID, " is ", status))
		}
	}
	return left, err
}

func start(_ context.Context, a *app.Node) (http.Handler, error) {
	n, sharding := node{Node: a}, a.Sharding
	sharding.Shards = 12
	var errs [4]error
	errs[0] = chore.Join(a.Node, work, sharding)
	n.ledgers, errs[1] = ledgers.Join(a.Node, sharding)
	n.boards, errs[2] = boards.Join(a.Node, sharding)
	n.runs, errs[3] = flow.Join(a.Node, sharding)
	mux := http.NewServeMux()
	route := func(pattern string, f func(*http.Request) (any, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			value, err := f(r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
			_ = json.NewEncoder(w).Encode(struct{ Value any }{value}) // the test retries
		})
	}
	route("/perform", n.perform)
	route("/left", n.left)
	route("/ledgers/{id}", func(r *http.Request) (any, error) {
		return entries(r.Context(), n.ledgers, r.PathValue("id"), entity.None{})
	})
	route("/boards/{id}", func(r *http.Request) (any, error) {
		return events(r.Context(), n.boards, r.PathValue("id"), entity.None{})
	})
	route("/runs/{id}", func(r *http.Request) (any, error) { return n.runs.Result(r.Context(), r.PathValue("id")) })
	return mux, errors.Join(errs[:]...)
}

func main() { app.Main(app.Service{Name: "workload", Start: start}) }
