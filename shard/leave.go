package shard

import (
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/transfer"
)

// leave hands off the node's shards, then gives the messages that it has sent time to be handled.
func (r *router[M]) leave(ctx context.Context) error {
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
func (r *router[M]) onlyBuffers() bool {
	for s := range r.allSlots() {
		s.mu.Lock()
		hosting := s.host != nil || s.backlog.len() > 0
		s.mu.Unlock()
		if hosting {
			return false
		}
	}
	return r.reliable && !r.ended.Load()
}

// passOn runs when nothing on the leaving node hosts entities any more. It refuses further tells
// and copies those that are still unacknowledged to other nodes. See [custody].
func (r *router[M]) passOn(ctx context.Context) error {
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
func (r *router[M]) warnOfLoss(t *transfer.Transfer) {
	lost := 0
	for _, frame := range t.Messages() {
		p := r.restore(&unacked[M]{frame: frame})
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
func (r *router[M]) dispensable(message any) bool {
	return r.leaving.Load() && observe.Of(r.node).Hints.Match(r.typ.Name, message)
}

// awaitAcks waits until the messages sent so far are acknowledged, for a share of the time left in
// ctx. It ignores later ones, or a node that still serves clients would always wait that long.
func (r *router[M]) awaitAcks(ctx context.Context, share float64) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(share*float64(time.Until(deadline))))
		defer cancel()
	}
	sent := map[*slot[M]]uint64{}
	for s := range r.allSlots() {
		s.mu.Lock()
		_, sent[s], _ = s.out.Span()
		s.mu.Unlock()
	}
	for {
		if maps.DeleteFunc(sent, (*slot[M]).acknowledgedUpTo); len(sent) == 0 {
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
func (r *router[M]) unacknowledged() (n int, some []string) {
	const few = 10
	for s := range r.allSlots() {
		s.mu.Lock()
		if waits := s.out.Waits(); waits > 0 {
			if n += waits; len(some) < few {
				some = append(some, s.shard)
			}
		}
		s.mu.Unlock()
	}
	return n, some
}

// acknowledgedUpTo reports whether all sent messages up to number n have been handled or are
// stranded.
func (s *slot[M]) acknowledgedUpTo(n uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.out.All {
		if !k.Handled && !s.endedLocked(k) && !s.strandedLocked(k) {
			return k.Number > n
		}
	}
	return true
}

// entrust adds to t the messages for which this node is responsible, except its own asks, which
// end with it. commit records that other nodes have them.
func (s *slot[M]) entrust(t *transfer.Transfer) (commit func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range []*queue[M]{&s.backlog, &s.buffer} {
		q.takeOut(func(p *message[M]) bool {
			if s.host != nil || p.receipt != nil || p.expired(time.Now()) || p.encode(s.r.typ.Protocol) != nil {
				return false
			}
			n, _ := s.out.Add(protocol.Epoch{}, s.newUnackedLocked(p))
			s.out.Get(n).Returned = true
			s.out.Again(n)
			return true
		})
	}
	var last uint64
	for k := range s.out.All {
		if !k.Handled && !k.Item.ownAsk() {
			t.Add(s.lane, s.r.self, k.Item.frame, k.Number, last)
			last = k.Number
		}
	}
	for sender, c := range s.custodies { // any order: each has its own sender
		var after uint64
		for _, m := range c.held {
			t.Add(s.lane, sender, m.frame, m.number, after)
			after = m.number
		}
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.entrusted = last
		for _, c := range s.custodies { // any order
			c.passed = true
		}
	}
}
