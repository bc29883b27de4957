package txn

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
)

// A view is reported once its readers have blocked others for reportAfter in all, and for at least
// one part in blockingShare of the time.
const blockingShare = 10

// blockingReaders finds the views whose shared locks keep writers waiting.
type blockingReaders struct {
	mu     sync.Mutex
	byView map[viewName]blocking
}

type viewName struct{ typ, view string }

type blocking struct {
	first, last time.Time
	total       time.Duration
	latest      Key
}

func (b blocking) over() bool {
	return time.Since(b.last) > forgetObstacle || time.Since(b.first) > blockingShare*max(b.total, reportAfter)
}

func (all *blockingReaders) note(k Key, view string, waited time.Duration) {
	if waited <= 0 {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byView == nil {
		all.byView = map[viewName]blocking{}
	}
	name := viewName{k.Type, view}
	b := all.byView[name]
	if b.over() {
		b = blocking{first: time.Now()}
	}
	b.last, b.total, b.latest = time.Now(), b.total+waited, k
	all.byView[name] = b
}

func (all *blockingReaders) waits() (waits []troupe.Wait) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for name, b := range all.byView {
		if b.total >= reportAfter && !b.over() {
			why := fmt.Sprintf("transactions that read the view %q keep other calls waiting, most recently at %s", name.view, describe(b.latest))
			waits = append(waits, waitAt(b.latest, b.first, why, "if the view's result rarely changes, declare it with Optimistic"))
		}
	}
	slices.SortFunc(waits, func(a, b troupe.Wait) int { return cmp.Compare(a.Why, b.Why) })
	return waits[:min(len(waits), maxReported)]
}
