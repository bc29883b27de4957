package entity

import (
	"cmp"
	"context"
	"net/url"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
)

// A taskConsole gives operators access to one kind of task. It implements [console.Tasks].
type taskConsole struct{ of *executor }

func (c taskConsole) Describe(ctx context.Context, id string) (console.Task, error) {
	stored, _, err := (*client)(c.of.tasks).peek(ctx, id)
	s := stored.(*taskState)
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
	if arg, err := decoder(c.of.kind.argument, c.of.kind.args)(r.Arg); err == nil {
		task.Argument = arg
	}
	return task, nil
}

func (c taskConsole) Cancel(ctx context.Context, id string) error {
	_, err := c.of.kind.abort(ctx, c.of.tasks, id, None{})
	return err
}
