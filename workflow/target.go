package workflow

import (
	"cmp"
	"context"

	"github.com/troupe-go/troupe/internal/entities/stream"
)

// A Target says which runs a route of the gateway reaches. It is usually their declaration, a
// *[Workflow], but may also be a *[Runs].
type Target[I, R any] interface {
	From(context.Context) *Runs[I, R]
}

// From returns r, which makes Runs a [Target].
func (r *Runs[I, R]) From(context.Context) *Runs[I, R] { return r }

// Start is [Runs.Start] on the node that ctx carries; see entity.Target.
func (w *Workflow[I, R]) Start(ctx context.Context, id string, input I) error {
	return w.From(ctx).Start(ctx, id, input)
}

// Result is [Runs.Result] on the node that ctx carries.
func (w *Workflow[I, R]) Result(ctx context.Context, id string) (R, error) {
	return w.From(ctx).Result(ctx, id)
}

// manager makes a Workflow a [Recipient].
func (w *Workflow[I, R]) manager(ctx context.Context) *Manager { return w.runs.from(ctx) }

// streamsOf makes a Workflow an entity.StreamSource.
//
//go:noinline
func streamsOf(runs runType) streamSource {
	return stream.Declared(func(ctx context.Context) stream.Handle { return cmp.Or(runs.from(ctx), new(Manager)).streams })
}
