package shard

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A stuckWatch finds handlers that are blocked. The control loop reports them like any other
// wait, once they have lasted for Type.Overdue.
type stuckWatch struct {
	found atomic.Pointer[[]protocol.Waiting]
}

// run scans until stop is closed. A scan visits every entity, so large populations are scanned
// less often.
func (w *stuckWatch) run(region Region, entities *atomic.Int64, overdue time.Duration, changed func(), stop <-chan struct{}) {
	const perEntity = 10 * time.Microsecond
	every := max(overdue/6, lookEvery/10)
	var before []Slow
	for {
		select {
		case <-stop:
			return
		case <-time.After(max(every, time.Duration(entities.Load())*perEntity)):
		}
		slow, _ := region.Slow(every)
		var waits []protocol.Waiting
		for _, e := range slow {
			if slices.Contains(before, e) { // Since is exact only from the second scan on
				waits = append(waits, protocol.Waiting{Shard: e.Shard, Wait: troupe.Wait{
					What: protocol.WaitHandler, Since: e.Since,
					Why: fmt.Sprintf("entity %.80q is blocked in %s", e.ID, cmp.Or(e.Message, "Start")),
					Act: "find the blocking call in a goroutine dump; give it a deadline or move it to Ctx.Go",
				}})
			}
		}
		before = slow
		w.found.Store(&waits)
		if len(waits) > 0 {
			changed()
		}
	}
}

func (w *stuckWatch) waits() []protocol.Waiting {
	if found := w.found.Load(); found != nil {
		return *found
	}
	return nil
}
