package txn

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/txn/locks"
)

const (
	maxLastTypes = 16
	queueSamples = 32 // over which the length of a type's queues is averaged
	longQueue    = 1.0
	// reorderAfter is the least time between two changes, each of which repeats the waiting executions.
	reorderAfter = 2 * time.Second
)

// A versionedOrder is an order of locks as nodes exchange it. The zero value is the initial order.
type versionedOrder struct {
	Version uint64      `cbor:"1,keyasint,omitempty"`
	Last    locks.Order `cbor:"2,keyasint,omitempty"`
}

func (o versionedOrder) replaces(old versionedOrder) bool {
	return cmp.Or(cmp.Compare(o.Version, old.Version), slices.Compare(o.Last, old.Last)) > 0
}

// An ordering chooses a node's order of locks, so that the type with the longest queues is locked
// last. Any node may change the order. Requests and refusals carry it, and each node adopts the
// latest that it sees, so nodes that use the same entities soon agree.
type ordering struct {
	latest atomic.Pointer[versionedOrder] // is replaced only under the mutex

	mu      sync.Mutex
	changed time.Time
	queues  map[string]float64 // by type: the average number of contenders that a writer has met
}

func newOrdering() *ordering {
	o := &ordering{queues: map[string]float64{}}
	o.latest.Store(new(versionedOrder))
	return o
}

func (o *ordering) current() versionedOrder { return *o.latest.Load() }

func (o *ordering) adopt(seen versionedOrder) {
	if !seen.replaces(o.current()) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.replace(seen)
}

// replace keeps the later of two orders. The caller holds the mutex.
func (o *ordering) replace(next versionedOrder) {
	if next.replaces(o.current()) {
		o.latest.Store(&next)
		o.changed = time.Now()
	}
}

// learn takes the entities of an execution that has committed.
func (o *ordering) learn(locked []Key, members map[Key]*member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for k, m := range members {
		if m.changed {
			o.queues[k.Type] += (float64(m.contenders) - o.queues[k.Type]) / queueSamples
		}
	}
	if time.Since(o.changed) < reorderAfter {
		return
	}
	old := o.current()
	if better := improve(old.Last, locked, o.queues); !better.Equal(old.Last) {
		o.replace(versionedOrder{old.Version + 1, better})
	}
}

// improve returns an order that lists a transaction's most contended type after its other types.
// It returns the old order if that does so already, or if no type has much longer queues than the rest.
func improve(old locks.Order, locked []Key, queues map[string]float64) locks.Order {
	byQueue := func(a, b string) int { return cmp.Compare(queues[a], queues[b]) }
	hot := slices.MaxFunc(locked, func(a, b Key) int { return byQueue(a.Type, b.Type) }).Type
	misplaced := func(k Key) bool {
		return queues[hot] > 2*queues[k.Type] && slices.Index(old, hot) <= slices.Index(old, k.Type)
	}
	if queues[hot] < longQueue || !slices.ContainsFunc(locked, misplaced) {
		return old
	}
	better := slices.Clone(old)
	if !slices.Contains(better, hot) {
		better = append(better, hot)
	}
	sorting.Stable(better, byQueue)
	return better[max(0, len(better)-maxLastTypes):]
}
