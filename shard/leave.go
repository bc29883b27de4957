package shard

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/shard/internal/transfer"
)

// leave hands off the node's shards, then gives the messages that it has sent time to be handled.
func (r *router) leave(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		r.stopBy.Store(new(time.Now().Add(time.Until(deadline) * 7 / 8)))
	}
	r.leaving.Store(true)
	if err := r.control.Leave(ctx); err != nil && !r.onlyBuffers() {
		return err
	}
	return r.awaitAcks(ctx, 0.75)
}

// onlyBuffers reports whether all that is left here is messages for other nodes' shards, which
// passOn can transfer.
func (r *router) onlyBuffers() bool {
	for s := range r.lockedSlots {
		if s.host != nil || s.route.backlog.len() > 0 {
			return false
		}
	}
	return r.reliable && !r.ended.Load()
}

// passOn runs when nothing on the leaving node hosts entities any more. It refuses further tells
// and copies those that are still unacknowledged to other nodes. See [custody].
func (r *router) passOn(ctx context.Context) error {
	r.sealed.Store(true)
	if !r.reliable || r.awaitAcks(ctx, 0.1) != nil {
		return nil
	}
	t := transfer.New(r.port)
	var commits []func()
	for s := range r.allSlots() {
		commits = append(commits, s.entrust(t))
	}
	if t.Len() == 0 {
		return nil
	}
	r.transfer.Store(t)
	if t.Run(ctx, r.control.View()) == 0 {
		r.warnOfLoss(t)
		return nil
	}
	for _, commit := range commits {
		commit()
	}
	return nil
}

// warnOfLoss logs the messages of a transfer that no node has taken, unless all are hints.
func (r *router) warnOfLoss(t *transfer.Transfer) {
	lost := 0
	for _, frame := range t.Messages() {
		p := r.restore(r.self, &unacked{frame: frame})
		if !r.dispensable(p.content()) {
			lost++
		}
	}
	if lost > 0 {
		_, shards := r.unacknowledged()
		r.log.Warn("no node took over this node's unacknowledged messages; they may be lost",
			slog.Int("messages", lost), slog.Any("shards", shards))
	}
}

// dispensable reports whether the node is leaving, and loses no data by dropping the message.
func (r *router) dispensable(message any) bool {
	return r.leaving.Load() && observe.Of(r.node).Hints.Match(r.typ.Name, message)
}

// awaitAcks waits until the messages sent so far are acknowledged, for a share of the time left in
// ctx. It ignores later ones, or a node that still serves clients would always wait that long.
func (r *router) awaitAcks(ctx context.Context, share float64) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(share*float64(time.Until(deadline))))
		defer cancel()
	}
	sent := map[*slot]uint64{}
	for s := range r.lockedSlots {
		_, sent[s], _ = s.out.Span()
	}
	for {
		settled := true
		for s := range r.lockedSlots {
			settled = settled && s.out.settled(sent[s])
		}
		if settled {
			return nil
		}
		select {
		case <-time.After(ackEvery):
		case <-r.control.Stopped():
			return ErrEnded
		case <-ctx.Done():
			return nil
		}
	}
}

// unacknowledged counts what others have not handled yet, and names some of the shards.
func (r *router) unacknowledged() (n int, some []string) {
	const few = 10
	for s := range r.lockedSlots {
		if waits := s.out.Waits(); waits > 0 {
			if n += waits; len(some) < few {
				some = append(some, s.shard)
			}
		}
	}
	return n, some
}

// entrust adds to t the messages for which this node is responsible, except its own asks, which
// end with it. commit records that other nodes have them.
func (s *slot) entrust(t *transfer.Transfer) (commit func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.route.offer(func(p *message) (taken bool) {
		if s.host != nil || p.receipt != nil || p.expired(time.Now()) {
			return false
		}
		err := p.encode()
		if err == nil {
			s.out.adopt(s.unackedOf(p))
		}
		return err == nil
	})
	commitOwn, commitHeld := s.out.entrust(t, s.r.self), s.custody.entrust(t)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		commitOwn()
		commitHeld()
	}
}

// strandEvery is the interval of the check for stranded messages (see [stranding]). A message gets one
// interval, the time for which its owner still works on its backlog.
const strandEvery = drainGrace

const allHostsLeave = "all hosts are leaving: %w"

// strand fails the sent and the buffered asks for shards that will get no new home.
func (r *router) strand(now time.Time) {
	last, view := r.control.Last(now), r.control.View()
	for s := range r.lockedSlots {
		hasOwner := s.host != nil || s.route.target != nil && stays(view, s.route.target.home)
		if stranded := s.out.strand(last && !hasOwner); stranded {
			asks := s.route.offer(func(p *message) bool { return p.receipt == nil && p.isAsk() })
			r.dropCharged(DropHomeless, fmt.Errorf(allHostsLeave, ErrHomeless), asks...)
		}
	}
}

// stays reports whether a node is a member that has not begun to leave.
func stays(view *troupe.View, id troupe.ID) bool {
	if view == nil {
		return false
	}
	m, ok := view.Member(id)
	return ok && m.Status != troupe.Leaving && m.Status != troupe.Exiting && m.Status != troupe.Down
}
