package query

import (
	"context"
	"iter"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

// Watch yields the results of a view until ctx ends or yield returns false. The value of an update
// is a pointer, or nil for a deletion or an error. An error of the view itself does not end the
// loop, and any other does.
func Watch(ctx context.Context, to *send.Client, view *spec.Bound, id string, after int64, yield func(live.Update, error) bool) {
	to.OpenGate(ctx)
	m, err := view.Method, view.Err
	if err == nil {
		err = to.CheckWatch(ctx, m.Type)
	}
	if err != nil {
		yield(live.Update{}, callerr.WithOutcome(err, callerr.NotHandled))
		return
	}
	if m.Personal { // other views share their polls among all callers
		view.Message.Caller = extension.CallerOf(ctx)
	}
	for c, err := range to.Polls.Changes(ctx, id, view.Message, after) {
		u := live.Update{Seq: c.Seq, Deleted: c.IsDeletion()}
		if c.Error != nil {
			err = callerr.WithOutcome(wire.DecodeError(c.Error), callerr.Rejected)
		} else if err == nil && !u.Deleted {
			u.Value = m.Result.New()
			err = codecwait.Retry(ctx, nil, func() error { return spec.Decode(m.Results, c.Value, u.Value) })
		}
		if !yield(u, err) || err != nil && c.Error == nil {
			return
		}
	}
}

// WatchEncoded is [Watch] for the management API, which decodes the results itself. to must not be
// nil.
func WatchEncoded(ctx context.Context, to *send.Client, id, view string, arg []byte) iter.Seq2[console.Update, error] {
	call := message.Message{Method: view, Arg: arg}
	if m := to.Type.Method(view); m != nil && m.Personal {
		call.Caller = extension.CallerOf(ctx)
	}
	return func(yield func(console.Update, error) bool) {
		for c, err := range to.Polls.Changes(ctx, id, call, 0) {
			if c.Error != nil {
				err = callerr.WithOutcome(wire.DecodeError(c.Error), callerr.Rejected)
			} else {
				err = callerr.WithOutcome(err, callerr.NotHandled) // it ends the watch
			}
			if !yield(console.Update{Seq: c.Seq, Value: c.Value, Deleted: c.IsDeletion()}, err) {
				return
			}
		}
	}
}

// Heads is [Watch] without a view. It yields only sequence numbers.
func Heads(ctx context.Context, c *send.Client, id string, after int64) iter.Seq2[persist.Head, error] {
	return func(yield func(persist.Head, error) bool) {
		err := error(callerr.ErrNotJoined)
		if c != nil {
			err = c.CheckWatch(ctx, c.Type)
		}
		if err != nil {
			yield(persist.Head{}, err)
			return
		}
		for change, err := range c.Polls.Changes(ctx, id, message.Message{}, after) {
			if !yield(persist.Head{Seq: change.Seq, Deleted: change.IsDeletion()}, err) {
				return
			}
		}
	}
}
