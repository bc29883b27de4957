package authority

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// marginLocks delays the release of a ring lease that has expired on this node.
//
// A node stops its entities a margin before its lease expires in the store, and they finish their
// current messages within that margin. A release frees all the lease's shards. If the store answers
// again within the margin, a prompt release would let other nodes start those entities too early.
type marginLocks struct {
	driver.Locks
	margin  time.Duration
	trusted atomic.Pointer[time.Time] // until when entities may run under the latest lease; nil before the first
}

// ReleaseRingLease releases a lease, but not within the margin after its local expiry. A lease that has not
// expired is released at once, because a node gives that up only when it hosts nothing.
func (l *marginLocks) ReleaseRingLease(ctx context.Context, ring driver.TypeID, runner string, token store.Token) error {
	trusted := l.trusted.Load()
	expired := trusted != nil && !time.Now().Before(*trusted)
	if expired {
		waited := wake.Sleep(ctx, time.Until(trusted.Add(l.margin)))
		if !waited {
			return fmt.Errorf("%w: %w", store.ErrUnknown, ctx.Err())
		}
	}
	return l.Locks.ReleaseRingLease(ctx, ring, runner, token)
}
