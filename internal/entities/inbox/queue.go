package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// DefaultRetryFor is how long a message that fails temporarily is retried, unless its type sets another time.
const DefaultRetryFor = inboxstate.DefaultOutage

// A Host gives messages to the entities of one type.
type Host interface {
	// Locate is shardhook.Local.Locate.
	Locate(id string) (troupe.ID, error)
	// Offer sets d.Next, decodes the message and reports whether its entity took it, with d as its
	// receipt. An error counts as a failed attempt.
	Offer(d *Delivery) (bool, error)
	// Check returns the error that Offer would, such as an *UndeclaredError.
	Check(m *driver.Message) error
	// Name returns the method or type of a message, or "" if it cannot be decoded.
	Name(m *driver.Message) string
	// Declares reports whether this node has the named method or message type.
	Declares(name string) bool
}

// Limits are the settings of a type. See deliver.Type.
type Limits struct {
	Backlog, Attempts int
	RollOut, RetryFor time.Duration
}

const (
	defaultBacklog  = 10_000
	maxBacklogBytes = 256 << 20 // of one entity
	maxTypeBacklog  = 1_000_000
	defaultTimeout  = 30 * time.Second
	replyPoll       = time.Second
	rowCost         = 200 // bytes that a message counts for, besides its variable fields
)

// Size returns the bytes that a message counts for in a batch.
func Size(m *driver.Message) int {
	return rowCost + len(m.Entity) + len(m.Key) + len(m.Reminder) + len(m.Metadata) + len(m.Data)
}

// A Queue sends messages to the entities of one type.
type Queue struct {
	service    *Service
	ring       driver.TypeID
	host       Host
	backlog    int // the most immediate messages of one entity
	limits     inboxstate.Limits
	dispatcher dispatcher
	reminder   failingReminder
	taker      atomic.Pointer[Taker]

	sends   batch.Queue[*send]
	writers writerPool
	polls   batch.Queue[*poll]
}

type send struct {
	message driver.Message
	err     error
}

// A poll looks for a stored reply.
type poll struct {
	id    driver.ResultQuery
	found driver.Result
}

func newQueue(s *Service, typ string, host Host, l Limits) *Queue {
	q := &Queue{
		service: s, ring: driver.TypeID{Cluster: s.cluster, Type: typ}, host: host,
		backlog: cmp.Or(l.Backlog, defaultBacklog), limits: inboxstate.NewLimits(l.Attempts, l.RollOut, l.RetryFor),
	}
	q.sends.Run, q.polls.Run = q.store, q.readReplies
	q.sends.Overlap = batch.OverlapFor(s.db)
	q.sends.Ordered = func(a, b *send) bool { return a.message.Entity == b.message.Entity }
	q.dispatcher.init(q)
	return q
}

// Send returns once m is stored. After an error it is not, unless that is a store.ErrUnknown.
func (q *Queue) Send(ctx context.Context, name string, m driver.Message) error {
	return q.sendBy(ctx, name, m, q.add)
}

// sendBy passes m to add, within the interceptors and after validating it.
func (q *Queue) sendBy(ctx context.Context, name string, m driver.Message, add func(context.Context, driver.Message) error) error {
	outcome := actor.NotHandled
	err := q.service.Intercept(ctx, name, m, func(m driver.Message) error {
		err := q.admit(ctx, &m)
		if err == nil {
			err = add(ctx, m)
		}
		if err == nil || errors.Is(err, store.ErrUnknown) {
			outcome = actor.Unknown
		}
		return err
	})
	if err != nil && outcome == actor.Unknown && !errors.Is(err, store.ErrUnknown) { // an interceptor failed afterwards
		err = fmt.Errorf("%w: %w", store.ErrUnknown, err)
	}
	return actorhook.Fated(err, outcome)
}

func (q *Queue) admit(ctx context.Context, m *driver.Message) error {
	if err := q.service.Admit(m, false); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("store a message for %s %.80q: %w", m.Type, m.Entity, err)
	}
	return nil
}

// add stores m with the next batch.
func (q *Queue) add(ctx context.Context, m driver.Message) error {
	ctx, cancel := wake.WithDefaultTimeout(ctx, defaultTimeout)
	defer cancel()
	one := &send{message: m}
	ticket := q.sends.Add(one, Size(&m))
	if woken := wake.Await(ctx, ticket.Done()); woken {
		return one.err
	}
	err := fmt.Errorf("store a message for %s %.80q: %w", m.Type, m.Entity, ctx.Err())
	if q.sends.Cancel(ticket) {
		return err
	}
	return fmt.Errorf("%w: %w", store.ErrUnknown, err)
}

func (q *Queue) store(sends []*send) {
	for len(sends) > 0 {
		err := q.enqueue(sends)
		refused, _ := errors.AsType[driver.Refusals](err)
		var rest []*send
		for i, one := range sends {
			switch {
			case err == nil:
				q.wake(one.message.Entity, one.message.Due, true)
			case len(refused) == 0:
				one.err = err
			case refused[i] != nil:
				one.err = refusalOf(&one.message, refused[i])
			default:
				rest = append(rest, one)
			}
		}
		sends = rest
	}
}

// unlimited is the limit of a batch that no backlog may refuse.
var unlimited = driver.Backlog{Messages: math.MaxInt32, Bytes: math.MaxInt32}

// enqueue repeats one batch until its outcome is known or the node ends.
func (q *Queue) enqueue(sends []*send) error {
	s := q.service
	if s.ctx.Err() != nil {
		return troupe.ErrEnding
	}
	w := q.writers.take()
	defer q.writers.put(w)
	b := driver.MessageBatch{
		TypeID: q.ring, Writer: w.name, Number: w.batches, Messages: make([]driver.Message, len(sends)),
		Limit: driver.Backlog{Messages: q.backlog, Bytes: maxBacklogBytes},
	}
	for i, one := range sends {
		b.Messages[i] = one.message
	}
	for tries := 1; ; tries++ {
		err := s.request("enqueue", func(ctx context.Context) error { return s.db.Enqueue(ctx, b) })
		if err == nil || driver.Refused(err) || !s.sleep(timing.Backoff(tries-1, 10*time.Millisecond, time.Second)) {
			return err
		}
		// The failed attempt may still arrive, and find room. A refusal of its repeat would then be untrue.
		b.Limit = unlimited
	}
}

// wake has an entity's inbox read at due. If another node owns it, forward passes that on.
func (q *Queue) wake(entity string, due int64, forward bool) {
	if due != 0 && due > q.service.horizon(now()) {
		return
	}
	if q.service.contacts != nil {
		if forward {
			q.service.link.sendToContacts(frame{Type: q.ring.Type, Entity: []byte(entity), Due: due})
		}
		return
	}
	if owner, _ := q.host.Locate(entity); owner.IsZero() || owner == q.service.node.ID() {
		q.dispatcher.wake(entity, max(due, inboxstate.AtOnce), forward)
	} else if forward {
		q.service.link.send(owner, frame{Type: q.ring.Type, Entity: []byte(entity), Due: due})
	}
}

// Ask sends m and waits for its reply, which normally comes over the link. It also polls the store,
// in case the owner crashes after its commit.
func (q *Queue) Ask(ctx context.Context, name string, m driver.Message) ([]byte, error) {
	ctx, cancel := wake.WithDefaultTimeout(ctx, defaultTimeout)
	defer cancel()
	address, replies := q.service.link.expect()
	defer q.service.link.forget(address)
	m.ReplyTo = address
	if err := q.sendBy(ctx, name, m, q.deliverOrStore); err != nil {
		return nil, err
	}
	if len(replies) > 0 {
		return decodeReply(<-replies)
	}
	interval := replyPoll
	if q.service.contacts != nil { // owners send these replies only to members
		interval /= 64
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case data := <-replies:
			return decodeReply(data)
		case <-tick.C:
			interval = timing.Double(interval, replyPoll)
			tick.Reset(interval)
			p := &poll{id: driver.ResultQuery{Entity: store.EntityKey(m.Entity), Key: replyPrefix + address}}
			if q.polls.Do(ctx, p, 0) == nil && p.found.Key != "" {
				return decodeReply(p.found.Data)
			}
		case <-ctx.Done():
			return nil, fmt.Errorf("ask %s %.80q: %w: %w", m.Type, m.Entity, ErrPending, ctx.Err())
		case <-q.service.ctx.Done():
			return nil, fmt.Errorf("ask %s %.80q: %w: %w", m.Type, m.Entity, ErrPending, troupe.ErrEnding)
		}
	}
}

func (q *Queue) readReplies(polls []*poll) {
	ids := make([]driver.ResultQuery, len(polls))
	for i, p := range polls {
		ids[i] = p.id
	}
	_ = q.service.request("read replies", func(ctx context.Context) error { // logged; the askers poll again
		found, err := q.service.db.Results(ctx, q.ring, ids)
		for i := 0; err == nil && i < len(polls); i++ {
			polls[i].found = found[i]
		}
		return err
	})
}
