package shard

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/shard/internal/transfer"
)

// A departure takes one type through its node's graceful leave. The node calls leave and then passOn;
// the other parts only read how far it has come.
type departure struct {
	r        *router
	stopBy   atomic.Pointer[time.Time] // when draining entities have their contexts cancelled
	leaving  atomic.Bool
	sealed   atomic.Bool // tells are refused
	transfer atomic.Pointer[transfer.Transfer]
}

// leave hands off the node's shards, then gives the messages that it has sent time to be handled.
func (d *departure) leave(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		d.stopBy.Store(new(time.Now().Add(time.Until(deadline) * 7 / 8)))
	}
	d.leaving.Store(true)
	if err := d.r.control.Leave(ctx); err != nil && !d.onlyBuffers() {
		return err
	}
	return d.awaitAcks(ctx, 0.75)
}

// onlyBuffers reports whether all that is left here is messages for other nodes' shards, which
// passOn can transfer.
func (d *departure) onlyBuffers() bool {
	for s := range d.r.slots.locked {
		if s.host != nil || s.route.backlog.len() > 0 {
			return false
		}
	}
	return d.r.reliable && !d.r.ended.Load()
}

// passOn runs when nothing on the leaving node hosts entities any more. It refuses further tells
// and copies those that are still unacknowledged to other nodes. See [custody].
func (d *departure) passOn(ctx context.Context) error {
	d.transferAll(ctx) // which logs a loss
	return nil
}

// transferAll implements passOn. It reports false if no node has taken the messages.
func (d *departure) transferAll(ctx context.Context) (isComplete bool) {
	d.sealed.Store(true)
	if !d.r.reliable {
		return true
	}
	if err := d.awaitAcks(ctx, 0.1); err != nil {
		return false
	}
	t := transfer.New(d.r.port)
	var commits []func()
	for s := range d.r.slots.all() {
		commits = append(commits, d.entrust(s, t))
	}
	if t.Len() == 0 {
		return true
	}
	d.transfer.Store(t)
	if t.Run(ctx, d.r.view()) == 0 {
		d.warnOfLoss(t)
		return false
	}
	for _, commit := range commits {
		commit()
	}
	return true
}

// warnOfLoss logs the messages of a transfer that no node has taken, unless all are hints.
func (d *departure) warnOfLoss(t *transfer.Transfer) {
	lost := 0
	for _, frame := range t.Messages() {
		p := d.r.restore(d.r.self, &unacked{frame: frame})
		if !d.dispensable(p.content()) {
			lost++
		}
	}
	if lost > 0 {
		_, shards := d.unacknowledged()
		d.r.log.Warn("no node took over this node's unacknowledged messages; they may be lost",
			slog.Int("messages", lost), slog.Any("shards", shards))
	}
}

// dispensable reports whether the node is leaving, and loses no data by dropping the message.
func (d *departure) dispensable(message any) bool {
	return d.leaving.Load() && observe.Of(d.r.node).Hints.Match(d.r.typ.Name, message)
}

// awaitAcks waits until the messages sent so far are acknowledged, for a share of the time left in
// ctx. It ignores later ones, or a node that still serves clients would always wait that long.
func (d *departure) awaitAcks(ctx context.Context, share float64) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(share*float64(time.Until(deadline))))
		defer cancel()
	}
	sent := map[*slot]uint64{}
	for s := range d.r.slots.locked {
		_, sent[s], _ = s.out.Span()
	}
	for {
		settled := true
		for s := range d.r.slots.locked {
			settled = settled && s.out.settled(sent[s])
		}
		if settled {
			return nil
		}
		select {
		case <-time.After(ackEvery):
		case <-d.r.control.Stopped():
			return ErrEnded
		case <-ctx.Done():
			return nil
		}
	}
}

// unacknowledged counts what others have not handled yet, and names some of the shards.
func (d *departure) unacknowledged() (n int, some []string) {
	const few = 10
	for s := range d.r.slots.locked {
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
func (d *departure) entrust(s *slot, t *transfer.Transfer) (commit func()) {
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
	commitOwn, commitHeld := s.out.entrust(t, d.r.self), s.custody.entrust(t)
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
func (d *departure) strand(now time.Time) {
	last, view := d.r.control.Last(now), d.r.control.View()
	for s := range d.r.slots.locked {
		hasOwner := s.host != nil || s.route.target != nil && member.Stays(view, s.route.target.home)
		if stranded := s.out.strand(last && !hasOwner); stranded {
			asks := s.route.offer(func(p *message) bool { return p.receipt == nil && p.isAsk() })
			d.r.dropCharged(DropHomeless, fmt.Errorf(allHostsLeave, ErrHomeless), asks...)
		}
	}
}
