package work

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// joinWithin is how long an attempt waits for a Join. Stored work resumes while its node still joins other types.
const joinWithin = 5 * time.Second

// AwaitJoin returns what a Join has put in a slot of the context's node, or nil. Only an attempt waits.
func AwaitJoin[T any](ctx context.Context, slot func(Components) *atomic.Pointer[T]) *T {
	all, ok := ctx.Value(ComponentsKey{}).(Components)
	if !ok {
		return nil
	}
	joined := slot(all)
	const pause = 20 * time.Millisecond
	for waited := time.Duration(0); joined.Load() == nil && waited < joinWithin; waited += pause {
		if AttemptOf(ctx).Number == 0 || ctx.Err() != nil {
			break
		}
		wake.Sleep(ctx, pause)
	}
	return joined.Load()
}
