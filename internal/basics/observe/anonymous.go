package observe

import "context"

type anonymousKey struct{}

// WithAnonymous marks the context of a request whose response must not show entity IDs or error texts.
func WithAnonymous(ctx context.Context) context.Context {
	return context.WithValue(ctx, anonymousKey{}, true)
}

// Anonymous reports whether ctx comes from [WithAnonymous].
func Anonymous(ctx context.Context) bool { return ctx.Value(anonymousKey{}) != nil }
