package verdicttest

import (
	"context"
	"path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// slotReads records which slots of the verdict log a node reads.
type slotReads struct {
	store.Leases

	mu                     sync.Mutex
	firstSlot, highestSlot int // zero before the first read
}

func (r *slotReads) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	if slot, err := strconv.Atoi(path.Base(name)); err == nil && strings.Contains(name, "/verdicts/") {
		r.mu.Lock()
		if r.firstSlot == 0 {
			r.firstSlot = slot
		}
		r.highestSlot = max(r.highestSlot, slot)
		r.mu.Unlock()
	}
	return r.Leases.Holder(ctx, name)
}

func (r *slotReads) first() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.firstSlot
}

func (r *slotReads) highest() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.highestSlot
}

// A lossyRelay drops all chunks from and to an isolated node, whose exchanges still succeed.
type lossyRelay struct {
	driver.Relay
	isolated *atomic.Bool
}

func (r lossyRelay) Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) (in [][]byte, next string, err error) {
	if !r.isolated.Load() {
		return r.Relay.Exchange(ctx, mailbox, cursor, out)
	}
	_, next, err = r.Relay.Exchange(ctx, mailbox, cursor, nil)
	return nil, next, err
}
