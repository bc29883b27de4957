package projection

import (
	"context"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/store/driver"
)

// A Handler updates a read model. Workers call it concurrently, each for its own entities, with
// batches of up to 1,000 events or about 1 MiB.
//
// After an error or a panic the events are retried with backoff, in smaller batches. An event that
// keeps failing blocks its own shard only, unless it precedes a change of the shard count. Return
// nil to ignore it, or use [Projection.Skip]. If the destination asks for a pause, return [Throttled].
type Handler struct {
	newSink func(p *Projection, worker int) sink
	resets  bool
	direct  funcSink // the same functions without stored offsets, for a Sandbox
}

// A sink is one worker's connection to a read model.
type sink interface {
	// open fences out earlier workers. It returns the sink's offsets, or nil if it stores none.
	// A sink that stores offsets fails if it has none although hasProgress reports true.
	open(ctx context.Context, generation int64, epoch driver.Epoch, hasProgress func(context.Context) (bool, error)) (map[string]int64, error)
	// apply handles the events up to the offsets. If uncertain is set, open must be called again.
	// times has the times of the events that were read, and may be nil.
	apply(ctx context.Context, events []Event, offsets []driver.Offset, times timesByPlace) (uncertain bool, err error)
	// matchJournal returns an error if the journal no longer has the events at the sink's offsets.
	matchJournal(ctx context.Context) error
	// positions returns the offsets of all workers, or nil if the sink stores none.
	positions(ctx context.Context, generation int64) (map[string]int64, error)
	// verify returns an error if the read model has lost a batch that apply has reported as done.
	verify(ctx context.Context) error
	// reset empties the read model for a new generation.
	reset(ctx context.Context, generation int64) error
}

// AtLeastOnce returns a handler whose offsets are saved in the node's store after handle returns.
// A crash or an error repeats events, so handle must be idempotent. reset empties the read model
// for [Projection.Rebuild], and may be nil.
func AtLeastOnce(handle func(context.Context, []Event) error, reset func(context.Context) error) Handler {
	if handle == nil {
		return Handler{}
	}
	return Handler{func(*Projection, int) sink { return funcSink{handle, reset} }, reset != nil, funcSink{handle, reset}}
}

type funcSink struct {
	handle  func(context.Context, []Event) error
	onReset func(context.Context) error
}

func (funcSink) open(context.Context, int64, driver.Epoch, func(context.Context) (bool, error)) (none map[string]int64, err error) {
	return none, nil
}

func (s funcSink) apply(ctx context.Context, events []Event, _ []driver.Offset, _ timesByPlace) (bool, error) {
	if len(events) == 0 {
		return false, nil
	}
	return false, guard(func() error { return s.handle(sinceFirstOf(ctx, events), events) })
}

func (funcSink) positions(context.Context, int64) (none map[string]int64, err error) {
	return none, nil
}

func (funcSink) matchJournal(context.Context) error { return nil }

func (funcSink) verify(context.Context) error { return nil }

func (s funcSink) reset(ctx context.Context, _ int64) error {
	return guard(func() error { return s.onReset(ctx) })
}

// sinceFirstOf lets a handler's keyed calls count as sent at the earliest of its events; see [extension.BeganKey].
func sinceFirstOf(ctx context.Context, events []Event) context.Context {
	first := slices.MinFunc(events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return context.WithValue(ctx, extension.BeganKey{}, max(first.Time.UnixMicro(), 1))
}

// guard turns a panic in application code into an error.
func guard(f func() error) (err error) {
	defer errtree.Catch(&err)
	return f()
}
