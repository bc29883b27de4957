package inbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// An ask from the entity's own node is first delivered without being stored, which saves a commit.
// Its caller cannot outlive a crash of that node, so it needs the store only if it has to wait.
const (
	directWithin = 20 * time.Millisecond  // an ask that is not being committed by then is stored
	directGrace  = 100 * time.Millisecond // to store one whose context has ended
	maxDirect    = 16 << 10               // bytes

	recallWithin = time.Second // directWithin for a message with a recall, whose storing costs much more
)

var (
	errNotAdopted    = errors.New("the call was moved to the inbox while it ran, and was not found there")
	errCommitUnknown = errors.New("the entity stopped during the commit")
)

// A directAsk is an ask that is not stored yet. Either the entity claims it for a commit, or the
// caller withdraws it to store it. It is stored after a claim only if that commit was not applied.
type directAsk struct {
	message driver.Message
	recall  *driver.Recall // part of the commit that handles it; see Service.DeliverHere
	ended   chan struct{}  // closed when the round is done with it
	stored  chan struct{}  // closed when the caller has stored it or given up

	mu    sync.Mutex
	state directState
	began bool // the handler has run or is running
	over  bool // ended is closed
}

// A directState says who is responsible for an ask. The entity and the caller race to move it out of
// unclaimed, so it is never both committed without a row and stored. The last two states are final.
type directState uint8

const (
	unclaimed directState = iota // the entity may claim it, and the caller may withdraw it
	claimed                      // its commit is under way; if that certainly fails, it is unclaimed again
	committed                    // it has taken effect
	withdrawn                    // the caller stores it; a handler that is running must acknowledge that row
)

// move changes the state if it is from, and returns the state afterwards.
func (a *directAsk) move(from, to directState) directState {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state == from {
		a.state = to
	}
	return a.state
}

// begin reports whether the handler may run.
func (a *directAsk) begin() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.began = a.state == unclaimed
	return a.began
}

func (a *directAsk) hasBegun() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.began
}

func (a *directAsk) isWithdrawn() bool { return a.move(withdrawn, withdrawn) == withdrawn }

// end wakes the caller. It can be repeated.
func (a *directAsk) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.over {
		a.over = true
		close(a.ended)
	}
}

func endAll(asks []*directAsk) {
	for _, a := range asks {
		a.end()
	}
}

// keepRecalls returns the asks with a recall, which are costly enough to store that they wait behind
// stored messages. It ends the others, so that their callers store them.
func keepRecalls(asks []*directAsk) (kept []*directAsk) {
	for _, a := range asks {
		if a.recall == nil {
			a.end()
		} else {
			kept = append(kept, a)
		}
	}
	return kept
}

// DeliverHere delivers a message that is not stored to an entity on this node, after those that are. The
// commit that handles it applies the recall. Unless that has certainly succeeded, DeliverHere calls
// otherwise, which must store the message; its handler must recognize a repeat.
func (s *Service) DeliverHere(ctx context.Context, name string, m driver.Message, recall driver.Recall, otherwise func()) {
	q, handled, stored := s.queue(m.Type), false, make(chan struct{})
	defer close(stored)
	if q != nil && q.hosts(m.Entity) && Size(&m) <= maxDirect {
		_ = s.Intercept(ctx, name, m, func(m driver.Message) error { // otherwise meets an interceptor's error again
			a := &directAsk{message: m, recall: &recall, ended: make(chan struct{}), stored: stored}
			if q.dispatcher.offer(a) {
				handled, _ = q.await(ctx, a, recallWithin) // a repeat is safe
			}
			return nil
		})
	}
	if !handled {
		otherwise()
	}
}

func (q *Queue) hosts(entity string) bool {
	owner, _ := q.host.Locate(entity)
	return !owner.IsZero() && owner == q.service.node.ID()
}

// deliverOrStore is [Queue.add] for an ask. It also returns nil if the ask has been committed.
func (q *Queue) deliverOrStore(ctx context.Context, m driver.Message) error {
	deadline, _ := ctx.Deadline()
	if !q.hosts(m.Entity) || m.Due != 0 || Size(&m) > maxDirect || time.Until(deadline) < 2*directWithin {
		return q.add(ctx, m)
	}
	a := &directAsk{message: m, ended: make(chan struct{}), stored: make(chan struct{})}
	if !q.dispatcher.offer(a) {
		return q.add(ctx, m)
	}
	defer close(a.stored)
	if handled, err := q.await(ctx, a, directWithin); err != nil {
		return fmt.Errorf("%w: ask %s %.80q: %w", store.ErrUnknown, m.Type, m.Entity, err)
	} else if handled {
		return nil
	}
	storing, cancel := withGrace(ctx)
	defer cancel()
	err := q.add(storing, m)
	if err != nil && ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
		err = fmt.Errorf("%w: %w", err, ctx.Err())
	}
	if err != nil && a.hasBegun() && !errors.Is(err, store.ErrUnknown) { // it has no effect, but has run
		err = fmt.Errorf("%w: %w", store.ErrUnknown, err)
	}
	return err
}

// withGrace returns a context that ends at the deadline of ctx, or directGrace after it is cancelled.
func withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, _ := ctx.Deadline()
	longer, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(directGrace, cancel) })
	return longer, func() {
		stop()
		cancel()
	}
}

// await waits until an ask is committed or can be stored. After an error its outcome is unknown.
func (q *Queue) await(ctx context.Context, a *directAsk, within time.Duration) (handled bool, err error) {
	wake.SleepUnless(ctx, a.ended, within)
	if a.move(unclaimed, withdrawn) == claimed {
		select {
		case <-a.ended:
			err = errCommitUnknown
		case <-ctx.Done():
			err = ctx.Err()
		case <-q.service.ctx.Done():
			err = troupe.ErrEnding
		}
	}
	state := a.move(unclaimed, withdrawn)
	if state != claimed || a.message.Key != "" && errors.Is(err, errCommitUnknown) { // the key rules out a second effect
		return state == committed, nil
	}
	return false, err
}

// Claim must follow the handler of a delivery that [Delivery.IsDirect]. After an error, the
// handler's changes must be undone.
func (d *Delivery) Claim(ctx context.Context) error {
	if d.direct.move(unclaimed, claimed) == claimed || d.adopt(ctx) {
		return nil
	}
	return errNotAdopted
}

// IsDirect reports whether the message was not stored when it was offered.
func (d *Delivery) IsDirect() bool { return d.direct != nil }

// NotApplied records that the commit of the delivery has certainly failed.
func (d *Delivery) NotApplied() {
	if d.direct != nil {
		d.direct.move(claimed, unclaimed)
	}
}

// adopt waits for the caller to store its ask, and makes d the delivery of that message.
func (d *Delivery) adopt(ctx context.Context) (found bool) {
	if woken := wake.Await(ctx, d.direct.stored); !woken {
		return false
	}
	q := d.round.queue
	_ = q.service.request("receive", func(ctx context.Context) error { // logged; the next round reads the message
		page, err := receive(ctx, q.service.db, q.ring, d.Entity, 0)
		q.service.delivered.addPage(&page)
		at := slices.IndexFunc(page.Messages, func(m driver.Message) bool { return m.ReplyTo == d.ReplyTo && bytes.Equal(m.Data, d.Data) })
		if found = at >= 0; found {
			d.Position = page.Messages[at].Position
		}
		return err
	})
	return found
}

// handleDirect delivers asks. What the inbox had after they began is handled, so they overtake no
// message. Any that does not succeed is stored by its caller, which wakes the next round.
func (r *round) handleDirect(asks []*directAsk, next int64) inboxstate.Outcome {
	asks = slices.DeleteFunc(slices.Clone(asks), (*directAsk).isWithdrawn)
	deliveries := make([]*Delivery, len(asks))
	for i, a := range asks {
		m := a.message
		deliveries[i] = &Delivery{Decoded: note.Decode(&m), round: r, direct: a}
	}
	deliveries = r.deliver(deliveries)
	endAll(asks)
	at := slices.IndexFunc(deliveries, func(d *Delivery) bool { return d.state == failed })
	if at < 0 {
		return advanced(next)
	}
	d := deliveries[at]
	isStored := d.ID != 0
	if !isStored {
		isStored = d.adopt(r.queue.service.ctx)
	}
	if !isStored {
		return advanced(next)
	}
	return r.fail(d) // counts the attempt and delays the next
}
