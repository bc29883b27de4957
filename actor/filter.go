package actor

import "context"

// A ReplyFilter replaces a reply on its way to the asker. See [Reply.Filtered].
type ReplyFilter[R any] interface {
	// Value returns the value to deliver in place of v, or an error that fails the ask.
	Value(v R) (R, error)
	// Failure returns the non-nil error to deliver in place of err.
	Failure(err error) error
}

// Filtered returns a Reply for the same ask whose result passes through f. Routing packages use it
// to make a local reply behave like a remote one.
func (r Reply[R]) Filtered(f ReplyFilter[R]) Reply[R] {
	if r.to != nil {
		r.to = r.to.through(f)
	}
	return r
}

type filtered[R any] struct {
	answerer[R]
	filter ReplyFilter[R]
}

func (p *promise[R]) through(f ReplyFilter[R]) answerer[R]     { return &filtered[R]{p, f} }    //nolint:unused // called through answerer
func (d *distant[R]) through(f ReplyFilter[R]) answerer[R]     { return &filtered[R]{d, f} }    //nolint:unused // called through answerer
func (f *filtered[R]) through(next ReplyFilter[R]) answerer[R] { return &filtered[R]{f, next} } //nolint:unused // called through answerer

func (f *filtered[R]) answer(c context.Context, ask uint64, v R) error {
	out, err := f.filter.Value(v)
	if err != nil {
		f.end(ask, out, err, true)
		lost(c, nil, v, ReasonUnsentReply)
		return &unsent{err}
	}
	return f.answerer.answer(c, ask, out)
}

func (f *filtered[R]) fail(c context.Context, ask uint64, err error) error {
	return f.answerer.fail(c, ask, f.filter.Failure(err))
}

func (f *filtered[R]) end(ask uint64, v R, err error, answered bool) bool {
	if err != nil {
		err = f.filter.Failure(err)
	}
	return f.answerer.end(ask, v, err, answered)
}
