package work

import "context"

// WithComponents returns a context that carries a node, so that application code can call a
// declaration and use entity.Get with it.
func WithComponents(ctx context.Context, all Components) context.Context {
	return context.WithValue(ctx, ComponentsKey{}, all)
}

// HasComponents reports whether a context carries a node.
func HasComponents(ctx context.Context) bool { return ctx.Value(ComponentsKey{}) != nil }

// NoNode explains the failure of a lookup in a context that carries no node.
const NoNode = "the context carries no node; derive it from one that Troupe has supplied, or from the result of entity.Join"
