package singleton

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/layout"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/singleton/internal/owner"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// A shell is a node's part in a singleton: the door of its ref, where messages wait,
// and the hands of the core.
type shell[M any] struct {
	node    *troupe.Node
	asks    remote.Asks
	self    troupe.ID
	typ     Type[M]
	log     *slog.Logger
	drops   dropLog
	control *control
	keeper  *keeper // nil without a lease
	port    *mux.Port
	lane    peerlink.Lane
	ready   chan struct{} // closed when the above is set: frames may come before

	mu        sync.Mutex
	route     owner.Term // where messages go; zero: they wait
	here      instance[M]
	transfer  transfer
	stopLimit time.Time // when the instance must stop for a leave to finish; zero unless the node leaves
	closed    bool      // the leave has passed the point where new messages can be forwarded
	over      bool      // the node ends

	// What waits for the route: first what came back, then what was told here.
	back, buffer queue
	expireAt     time.Time // when it is looked through for what has waited too long
}

func newShell[M any](n *troupe.Node, t Type[M]) *shell[M] {
	log := n.Log().With(slog.String("singleton", t.Name))
	s := &shell[M]{
		node: n, asks: remote.Of(n), self: n.ID(), typ: t, log: log, ready: make(chan struct{}),
		drops: dropLog{log: drops.NewLog(log)},
	}
	core := owner.New(s.self, owner.Settings{
		Name: t.Name, Role: t.Role, Spread: t.Spread, Lease: t.Lease != nil, Agree: t.agree(),
		Retry: t.Retry, CloseWithin: closeWithin, Margin: n.DowningMargin,
	})
	s.control = newControl(t.Name, core, s, n.Paused)
	return s
}

// Describe names the instance.
func (s *shell[M]) Describe(string) string { return "singleton " + s.typ.Name }

// Home makes the door a Host, so that asks reuse memory of the node's actor system.
func (s *shell[M]) Home() actor.Home { return s.node.Home() }

// Stage explains a timeout. An ask that no handler has received is queued if it is on this node.
func (s *shell[M]) Stage(_ string, recorded askstate.Stage) askstate.Stage {
	if host, ok := s.way(); ok && host != s.self {
		return s.asks.AskStage(host, recorded)
	}
	return max(recorded, askstate.StageQueued)
}

// Expired counts an ask that the instance has skipped.
func (s *shell[M]) Expired(string) { s.drops.add(DropExpired) }

// Deliver is Tell.
func (s *shell[M]) Deliver(ctx context.Context, _ string, m M) error {
	if err := s.typ.Protocol.Check(m); err != nil {
		return s.refuse(err)
	}
	if err := s.checkSize(m); err != nil {
		return s.refuse(err)
	}
	if s.node.Roundtrip() {
		var err error
		if m, err = s.typ.Protocol.RoundtripChecked(m, s.node.CheckSize); err != nil {
			return s.refuse(err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.over || s.closed:
		return s.refuse(ErrEnded)
	case s.route.IsZero() || s.back.len()+s.buffer.len()+s.here.inbox.len() > 0:
		return s.keep(m)
	case s.route.Node != s.self:
		return s.tellRemote(m)
	case !s.takes():
		return s.keep(m)
	}
	err := s.here.cell.Deliver(ctx, "", m)
	if errors.Is(err, actor.ErrStopped) { // it has just ended
		return s.keep(m)
	}
	return s.refuse(err)
}

// checkSize refuses a message that could not follow the instance to another node. It encodes only
// messages that are large in memory.
func (s *shell[M]) checkSize(m M) error {
	large := s.node.MaxPayload() / 16
	if layout.Size(layout.SizerOf(reflect.TypeOf(m)), m, large) < large {
		return nil
	}
	body, _, err := s.typ.Protocol.Append(nil, m)
	return cmp.Or(err, s.node.CheckSize(maxParcelHead+len(body)))
}

// refuse tells a teller whose message was not taken, and why; nil stays nil. A full
// lane is a full queue like any other.
func (s *shell[M]) refuse(err error) error {
	if err == nil {
		return nil
	}
	return remote.TellError(s.Describe(""), err)
}

// keep has a teller's message wait. The lock is held, as for all that follows.
func (s *shell[M]) keep(m M) error {
	if err := s.room(&s.buffer, 0); err != nil {
		return s.refuse(err)
	}
	p, err := s.seal(m)
	if err = cmp.Or(err, s.node.CheckSize(maxParcelHead+len(p.body)), s.room(&s.buffer, len(p.body))); err != nil {
		return s.refuse(err)
	}
	s.wait(&s.buffer, p)
	return nil
}

// room returns an error unless q may take another message of that size.
func (s *shell[M]) room(q *queue, size int) error {
	count, bytes := q.len(), q.bytes
	switch q {
	case &s.transfer.received: // a whole mailbox, which may hold more than Buffer
		count, bytes = 0, (bytes+count*parcelOverhead)/backlogFactor
	case &s.here.inbox:
		count, bytes = count-s.here.inherited, bytes-s.here.inheritedBytes
	}
	switch {
	case count >= s.typ.Buffer:
		return fmt.Errorf("%d messages wait on this node for its instance (Type.Buffer): %w", s.typ.Buffer, actor.ErrFull)
	case bytes+size > s.typ.BufferBytes:
		return fmt.Errorf("%d bytes wait on this node for its instance, the limit is %d (Type.BufferBytes): %w", q.bytes, s.typ.BufferBytes, actor.ErrFull)
	}
	return nil
}

// wait puts a parcel into a queue; the loop has to look after it.
func (s *shell[M]) wait(q *queue, p parcel) {
	q.push(p)
	s.control.posts.Signal()
}

// accept has a parcel wait that was accepted before: it is dropped where a teller
// would be refused.
func (s *shell[M]) accept(q *queue, p parcel) {
	p.since = time.Now()
	if err := s.room(q, len(p.body)); err != nil {
		s.drop(p, DropFull, err)
		return
	}
	s.wait(q, p)
}

// seal encodes a message. If it is an ask it is registered for its answer.
func (s *shell[M]) seal(m M) (parcel, error) {
	body, pending, err := s.typ.Protocol.Append(nil, m)
	if err != nil {
		return parcel{}, err
	}
	p := parcel{body: body, since: time.Now()}
	if pending == nil {
		return p, nil
	}
	tracker := actorhook.Track(m)
	tracker.Advance(askstate.StageQueued)
	p.started = tracker.Started()
	p.managed, _ = tracker.Asker()
	p.deadline, _ = pending.Deadline()
	asker, correlation, elsewhere := origin(pending)
	switch {
	case !elsewhere:
		p.correlation = s.asks.Expect(s.self, pending)
	case asker == s.self:
		p.correlation = correlation
	default:
		p.asker, p.correlation = asker, correlation
	}
	return p, nil
}

// tellRemote encodes a teller's message and hands it to the link.
func (s *shell[M]) tellRemote(m M) error {
	to := s.route.Node
	var p parcel
	body, pending, err := s.typ.Protocol.Append(make([]byte, parcelHead, 128), m)
	if err != nil {
		return s.refuse(err)
	}
	if pending != nil {
		p.deadline, _ = pending.Deadline()
		p.correlation = s.asks.Expect(to, pending)
	}
	p.head(body[:0], frameMessage, time.Now())
	err = s.port.Send(to, s.lane, body)
	if remote.PeerGone(err) { // its removal is about to be heard of
		p.body, p.since = body[parcelHead:], time.Now()
		s.wait(&s.buffer, p)
		return nil
	}
	return s.refuse(err)
}

// flush sends on what waits, in order, as far as it goes. It tells whether it has to
// be tried again soon.
func (s *shell[M]) flush(now time.Time) (stuck bool) {
	h := &s.here
	if got := &s.transfer.received; s.transfer.complete(now, s.route.Node == s.self || h.cell != nil) {
		h.inherited, h.inheritedBytes = got.len(), got.bytes
		h.inbox.prepend(got)
	}
	if h.inbox.len() > 0 && h.cell == nil && s.route.Node != s.self { // no instance follows here
		s.back.prepend(&h.inbox)
	}
	for _, q := range [...]*queue{&h.inbox, &s.back, &s.buffer} {
		for done := true; done && q.len() > 0 && !stuck; {
			if done, stuck = s.forward(now, &q.items[0], q == &h.inbox); done {
				q.pop()
			}
		}
		if q.len() > 0 && q != &h.inbox {
			return stuck
		}
		if q == &s.back && !s.route.IsZero() {
			s.transfer.sent(now, s.route.Node)
		}
	}
	return stuck
}

// forward lets go of a parcel if it can: sent, or dropped because it can never be.
// What was in line for the instance here goes nowhere else while that lives.
func (s *shell[M]) forward(now time.Time, p *parcel, inbox bool) (done, full bool) {
	var err error
	why := DropUnsent
	switch {
	case s.abandoned(p, now):
		s.drop(*p, DropExpired, context.DeadlineExceeded)
		return true, false
	case inbox || s.route.Node == s.self:
		if !s.takes() {
			return false, false
		}
		why, err = DropMessage, s.deliver(*p)
	case s.route.IsZero():
		return false, false
	default:
		err = s.send(s.route.Node, p)
	}
	switch {
	case err == nil:
		if !inbox {
			s.redirect(*p, s.route.Node)
		}
		return true, false
	case errors.Is(err, actor.ErrFull), errors.Is(err, transport.ErrFull):
		return false, true
	case remote.PeerGone(err), errors.Is(err, actor.ErrStopped):
		return false, false
	}
	s.drop(*p, why, err)
	return true, false
}

// abandoned reports whether p is an ask that is known to have expired or been cancelled.
func (s *shell[M]) abandoned(p *parcel, now time.Time) bool {
	if p.started {
		return false // the second half of work that has begun
	}
	return p.expired(now) || p.correlation != 0 && p.asker.IsZero() && !s.asks.Awaits(p.correlation)
}

// deliver puts a parcel into the mailbox of the instance here.
func (s *shell[M]) deliver(p parcel) error {
	return s.deliverBy(p, func(m M) error { return s.here.cell.Deliver(context.Background(), "", m) })
}

func (s *shell[M]) deliverBy(p parcel, put func(M) error) error {
	var reply, direct wire.Replier
	asker := cmp.Or(p.asker, s.self)
	if p.correlation != 0 {
		direct = s.asks.Replier(asker, p.correlation)
		reply = asked{direct, asker, p.correlation, p.deadline}
	}
	m, err := s.typ.Protocol.Decode(p.body, reply)
	if err != nil {
		return err
	}
	tracker := actorhook.Track(m)
	if p.started {
		tracker.Advance(askstate.StageRunning)
	}
	if p.managed {
		tracker.SetManagedAsker()
	}
	if err := put(m); err != nil {
		return err
	}
	s.asks.FollowAsk(direct, tracker)
	return nil
}

// send hands a parcel to the link.
func (s *shell[M]) send(to troupe.ID, p *parcel) error {
	kind := frameMessage
	if !p.asker.IsZero() {
		kind = frameRelayed
	}
	return s.port.Send(to, s.lane, append(p.head(nil, kind, time.Now()), p.body...))
}

// redirect tells the node that asked where its request is now: when that node is
// removed the ask has ended, and not when another is.
func (s *shell[M]) redirect(p parcel, to troupe.ID) {
	switch {
	case p.correlation == 0:
	case p.asker.IsZero():
		s.asks.Redirect(p.correlation, to)
	default:
		frame := binary.BigEndian.AppendUint64([]byte{frameRedirect}, p.correlation)
		_ = s.port.Send(p.asker, s.lane, fields.AppendNode(frame, to)) // without it the ask may end too early, with an error that says so
	}
}

// drop lets go of an accepted message: it is counted, its asker is told why, and
// the node's actor system makes it a dead letter.
func (s *shell[M]) drop(p parcel, why Drop, err error) {
	s.drops.add(why, slog.Any("error", err))
	if p.correlation != 0 {
		asker := p.asker
		if asker.IsZero() {
			asker = s.self
		}
		_ = s.asks.Replier(asker, p.correlation).Fail(actorhook.Fated(s.refuse(err), p.fate())) // the asker's own deadline covers a reply that cannot be sent
	}
	letter := actor.DeadLetter{To: s.Describe(""), Reason: actor.Reason(why)}
	if m, err := s.typ.Protocol.Decode(p.body, nil); err == nil {
		letter.Message = m
	}
	s.node.Home().System().Drop(letter)
}

// patience returns how long a message may wait. By default that outlasts the takeover after a crash: detecting
// the crash and deciding on it take less than one margin, and the successor waits for at most one and a half.
func (s *shell[M]) patience() time.Duration {
	takeover := 3 * s.node.DowningMargin(len(s.node.View().Members))
	return cmp.Or(s.typ.Patience, max(defaultPatience, takeover))
}

// expire drops what has waited for too long.
func (s *shell[M]) expire(now time.Time) {
	if now.Before(s.expireAt) {
		return
	}
	patience := s.patience()
	s.expireAt = now.Add(min(time.Second, patience))
	for _, q := range s.queues() {
		q.remove(func(p parcel) bool {
			switch {
			case s.abandoned(&p, now):
				s.drop(p, DropExpired, context.DeadlineExceeded)
			case now.Sub(p.since) >= patience && !s.takes():
				s.drop(p, DropPatience, ErrNoOwner)
			default:
				return false
			}
			return true
		})
	}
}

func (s *shell[M]) way() (troupe.ID, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.route.Node, !s.route.IsZero()
}

func (s *shell[M]) waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queued()
}

func (s *shell[M]) queues() [4]*queue {
	return [...]*queue{&s.transfer.received, &s.here.inbox, &s.back, &s.buffer}
}

func (s *shell[M]) queued() (n int) {
	for _, q := range s.queues() {
		n += q.len()
	}
	return n
}

// forwarded reports whether this node holds nothing that an instance should get.
func (s *shell[M]) forwarded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queued() == 0 && s.transfer.sending.IsZero()
}
