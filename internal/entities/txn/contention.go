package txn

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// A cause is reported once it has kept others waiting for reportAfter in all. The waits for a view's readers must add up
// to one part in readersShare of the time, and those for a type's writers to all of the time.
const readersShare = 10

// contention finds the types whose locks keep transactions waiting, and the views whose shared locks keep writers waiting.
type contention struct {
	mu      sync.Mutex
	byCause map[cause]blocking
}

// A cause without a view stands for the type's exclusive locks.
type cause struct{ typ, view string }

type blocking struct {
	cause
	first, last time.Time
	total       time.Duration
	latest      Key
}

func (b blocking) over() bool {
	period := max(b.total, reportAfter)
	if b.view != "" {
		period *= readersShare
	}
	return time.Since(b.last) > forgetObstacle || time.Since(b.first) > period
}

func (b blocking) wait() troupe.Wait {
	if b.view == "" {
		why := fmt.Sprintf("transactions queue for the locks of type %q, most recently at %s", b.typ, describe(b.latest))
		return waitAt(b.latest, b.first, why, "if they need no result from this type, send to it with Send instead of calling it; otherwise call it last")
	}
	why := fmt.Sprintf("transactions that read the view %q keep other calls waiting, most recently at %s", b.view, describe(b.latest))
	return waitAt(b.latest, b.first, why, "if the view's result rarely changes, declare it with Optimistic")
}

func (all *contention) note(k Key, view string, waited time.Duration) {
	if waited <= 0 {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byCause == nil {
		all.byCause = map[cause]blocking{}
	}
	c := cause{k.Type, view}
	b := all.byCause[c]
	if b.over() {
		b = blocking{cause: c, first: time.Now()}
	}
	b.last, b.total, b.latest = time.Now(), b.total+waited, k
	all.byCause[c] = b
}

func (all *contention) waits() (waits []troupe.Wait) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, b := range all.byCause {
		if b.total >= reportAfter && !b.over() {
			waits = append(waits, b.wait())
		}
	}
	sorting.Func(waits, func(a, b troupe.Wait) int { return cmp.Compare(a.Why, b.Why) })
	return waits[:min(len(waits), maxReported)]
}
