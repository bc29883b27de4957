package extension

import "context"

// CellKey is the context key of an actor's cell.
type CellKey struct{}

// CurrentCell returns the *actor.Cell[M] of the actor from whose Ctx or Inbox ctx derives, or nil.
func CurrentCell(ctx context.Context) (cell any) { return ctx.Value(CellKey{}) }
