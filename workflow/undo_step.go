package workflow

import (
	"context"

	"github.com/troupe-go/troupe/entity"
)

// UndoStep returns an undo for [Ctx.Undo] that consists of one [Step] with the given name and options.
// f gets the idempotency key of the step that is being undone, which is [Ctx.UndoKey]. It must reverse
// the effect that has this key, if there is one, and make the outside service refuse the key from then on.
//
// Only a Step has such a key, so UndoStep stalls the run if it undoes a [Call] or a [Child].
func UndoStep(name string, f func(ctx context.Context, key string) error, options ...entity.Option) func(Ctx) error {
	return func(w Ctx) error {
		key := w.UndoKey()
		_, err := Step(w, name, func(ctx context.Context) (entity.None, error) { return entity.None{}, f(ctx, key) }, options...)
		return err
	}
}
