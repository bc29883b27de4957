package batch

import "context"

type mixedKey struct{}

// Mixed returns the context for a batch that has the transactions of several types. A store that embeds [Combining]
// gives it up as early as one of its own shared requests, because the caller then repeats each type's part alone.
func Mixed(ctx context.Context) context.Context { return context.WithValue(ctx, mixedKey{}, true) }

// IsMixed reports whether ctx comes from [Mixed].
func IsMixed(ctx context.Context) bool { return ctx.Value(mixedKey{}) != nil }
