package inbox

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/store"
)

// A round delivers one page of an entity's inbox and waits for the results. After a message that
// does not succeed, the rest are skipped and read again, which keeps their order.
type round struct {
	queue  *Queue
	entity string
	open   sync.WaitGroup // deliveries that the entity holds

	mu        sync.Mutex
	begun     int // deliveries that reached Begin
	broken    bool
	cancelled map[string]bool // reminders, since before the page was read
}

// An outcome tells the dispatcher how to continue after a round.
type outcome struct {
	due     int64 // of the next round; 0 for none
	backoff time.Duration
	stalled bool // no progress, and no message is to blame
	problem error
	local   bool // the entity was on this node
	moved   bool // it is on another
}

const (
	firstRetry   = 100 * time.Millisecond
	longestRetry = 30 * time.Second
)

func (r *round) run() outcome {
	q := r.queue
	owner, invalid := q.host.Locate(r.entity)
	switch {
	case invalid != nil: // Offer fails its messages
	case owner.IsZero():
		return outcome{due: 1, stalled: true}
	case owner != q.service.node.ID():
		return outcome{moved: true}
	}
	one := &read{entity: r.entity}
	<-q.dispatcher.reads.Add(one, 0).Done()
	if one.err != nil {
		return outcome{due: 1, stalled: true, problem: one.err}
	}
	defer q.dispatcher.held.Add(-one.bytes)
	o := outcome{due: one.page.Next, local: true}
	for i, d := range r.deliver(one.page.Messages) {
		switch {
		case d.state == failed:
			return r.recordFailure(d)
		case d.state != settled:
			return outcome{due: 1, local: true, stalled: i == 0, problem: d.err}
		}
		o.due = earliest(o.due, d.next)
	}
	return o
}

func (r *round) deliver(messages []store.Message) (all []*Delivery) {
	defer r.open.Wait() // an entity that stops returns what it holds
	for i := range messages {
		d := &Delivery{Message: &messages[i], round: r, index: i}
		all = append(all, d)
		r.open.Add(1)
		if taken, err := r.queue.host.Offer(d); !taken {
			if d.err = err; err != nil {
				d.state = failed
			}
			r.open.Done()
			break
		}
	}
	return all
}

func (r *round) recordFailure(d *Delivery) outcome {
	s, m := r.queue.service, *d.Message
	m.Attempts++
	m.Error = strings.ReplaceAll(strings.ToValidUTF8(fmt.Sprintf("%.1000v", d.err), "\uFFFD"), "\x00", "\uFFFD")
	dead := d.final || m.Attempts >= r.queue.limits.Attempts
	if err := s.request("record a failure", func(ctx context.Context) error {
		return s.db.RecordFailure(ctx, s.cluster, m, dead, d.ack().Next)
	}); err != nil {
		return outcome{due: 1, stalled: true, problem: err}
	}
	attrs := []any{slog.String("entity", m.Entity), slog.Int("attempts", m.Attempts), slog.String("error", m.Error)}
	if !dead {
		s.observed.Meter(m.Type).Redeliveries.Add(1)
		s.warnings.Warn("durable message failed; retrying", m.Type, attrs...)
		return outcome{due: 1, local: true, backoff: backoff(m.Attempts, firstRetry, longestRetry), problem: d.err}
	}
	s.warnings.Warn("durable message became a dead letter", m.Type, attrs...)
	s.link.reply(m.ReplyTo, encodeReply(nil, fmt.Errorf("%w after %d attempts: %s", ErrDeadLetter, m.Attempts, m.Error)))
	s.scanner.recount.Store(true)
	return outcome{due: 1, local: true}
}

func (r *round) cancel(names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cancelled == nil {
		r.cancelled = map[string]bool{}
	}
	for _, name := range names {
		r.cancelled[name] = true
	}
}
