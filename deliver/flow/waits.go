package flow

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

const (
	slowDelivery = time.Second // the age from which an unacknowledged delivery is in /why
	maxWaits     = 20          // streams in /why
)

// An unacknowledged describes a delivery that waits for its acknowledgement. It is immutable.
type unacknowledged struct {
	stream   string
	seq      uint64
	since    time.Time // of the first attempt; for a producer, of the first tick after it was sent
	consumer troupe.ID // zero if the consumer is on this node
}

// waits returns an entry of /why for each stream with a slow delivery, the oldest first.
//
// A lost acknowledgement cannot be told from a job that takes long. The entries therefore have the
// kind of running tasks, which is not a problem and raises no alert.
func (p *port) waits() (waits []troupe.Wait) {
	slow := p.slowDeliveries(time.Now())
	sorting.Func(slow, func(a, b *unacknowledged) int { return a.since.Compare(b.since) })
	for _, u := range slow[:min(len(slow), maxWaits)] {
		w := troupe.Wait{What: observe.WaitRunning, Since: u.since, About: member.About{Group: observe.FlowGroup}}
		w.Why = fmt.Sprintf("the flow stream %q waits for the acknowledgement of message %d", u.stream, u.seq)
		if u.consumer != (troupe.ID{}) {
			w.On = []troupe.Blocker{{Node: u.consumer, Why: "runs the consumer"}}
		}
		waits = append(waits, w)
	}
	return waits
}

// slowDeliveries returns the oldest delivery of each stream, if it is slow.
func (p *port) slowDeliveries(now time.Time) (slow []*unacknowledged) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for _, ends := range p.ends {
		var oldest *unacknowledged
		for _, e := range ends {
			oldest = older(oldest, e.oldest.Load())
		}
		if oldest != nil && now.Sub(oldest.since) >= slowDelivery {
			slow = append(slow, oldest)
		}
	}
	return slow
}

// older returns the delivery that began first. Either may be nil.
func older(a, b *unacknowledged) *unacknowledged {
	if a == nil || b != nil && b.since.Before(a.since) {
		return b
	}
	return a
}
