package actorhook

import (
	"context"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
)

// A ReplyFilter replaces a reply on its way to the asker. See [Filtered].
type ReplyFilter[R any] interface {
	// Value returns the value to deliver in place of v, or an error that fails the ask.
	Value(v R) (R, error)
	// Failure returns the non-nil error to deliver in place of err.
	Failure(err error) error
}

// Filtered returns a Reply for the same ask whose result passes through f. Package wire uses it
// to make a local reply behave like a remote one.
func Filtered[R any](r actor.Reply[R], f ReplyFilter[R]) actor.Reply[R] {
	p := asPromise(r)
	if p.to != nil {
		p.to = &filtered[R]{p.to, f}
	}
	return p.Reply()
}

type filtered[R any] struct {
	askstate.Answerer[R]
	filter ReplyFilter[R]
}

func (f *filtered[R]) Answer(c context.Context, ask uint64, v R) error {
	out, err := f.filter.Value(v)
	if err != nil {
		f.End(ask, out, err, true)
		actors.Lost(c, v, actor.ReasonUnsentReply)
		return actors.Unsent(err)
	}
	return f.Answerer.Answer(c, ask, out)
}

func (f *filtered[R]) Fail(c context.Context, ask uint64, err error) error {
	return f.Answerer.Fail(c, ask, f.filter.Failure(err))
}

func (f *filtered[R]) End(ask uint64, v R, err error, answered bool) bool {
	if err != nil {
		err = f.filter.Failure(err)
	}
	return f.Answerer.End(ask, v, err, answered)
}
