package task

import (
	"cmp"
	"context"
	"net/url"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/entity/internal/query"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
)

// operations gives operators access to one kind of task. It implements [console.Tasks].
type operations struct{ of *executor }

// Describe reads a task's stored state, without activating its entity.
func (c operations) Describe(ctx context.Context, id string) (console.Task, error) {
	stored, _, err := query.Peek(ctx, c.of.tasks, id)
	s := stored.(*state)
	if err != nil || s == nil || s.Request.ID == "" {
		return console.Task{}, cmp.Or[error](err, console.ErrNoTask)
	}
	r := s.Request
	task := console.Task{ID: id, Status: "queued", CallerType: r.Type, CallerID: url.QueryEscape(string(r.Entity)), Failures: s.Failures}
	task.Error, _ = strconv.Unquote(s.Error) // it is empty before the first failure
	if r.Need != nil {
		task.Status, task.Limit = "limited", r.Need.Limit
	}
	if s.Waiting {
		task.Status = "failing"
	} else if s.Claim != (work.Claim{}) {
		task.Status = "running"
	}
	if s.Began != 0 {
		task.Began = time.UnixMicro(s.Began).UTC()
	}
	if arg, err := spec.Decoder(c.of.kind.argument, c.of.kind.args)(r.Arg); err == nil {
		task.Argument = arg
	}
	return task, nil
}

// Cancel ends a task, and gives its caller an error as the result.
func (c operations) Cancel(ctx context.Context, id string) error {
	_, err := c.of.kind.abort.Call(ctx, c.of.tasks, id, spec.None{})
	return err
}
