package shard

import (
	"context"
	"log/slog"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// leave hands off the node's shards, then gives the messages that it has sent time to be handled.
func (r *shell[M]) leave(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		r.stopBy.Store(new(time.Now().Add(time.Until(deadline) * 7 / 8)))
	}
	if err := r.control.leave(ctx); err != nil {
		return err
	}
	return r.awaitAcks(ctx, 0.75)
}

// passOn runs when nothing on the leaving node hosts entities any more. It refuses further tells
// and copies those that are still unacknowledged to other nodes. See [custody].
func (r *shell[M]) passOn(ctx context.Context) error {
	r.sealed.Store(true)
	if !r.reliable || r.awaitAcks(ctx, 0.1) != nil {
		return nil
	}
	t := &transfer{port: r.port, peers: map[troupe.ID]*transferPeer{}}
	var commits []func()
	for s := range r.allSlots() {
		commits = append(commits, s.entrust(t))
	}
	if len(t.frames) == 0 {
		return nil
	}
	r.transfer.Store(t)
	if t.run(ctx, r.control.views.Load()) == 0 {
		_, shards := r.unconfirmed()
		r.log.Warn("no node took over this node's unacknowledged messages; they may be lost",
			slog.Int("messages", len(t.frames)), slog.Any("shards", shards))
		return nil
	}
	for _, commit := range commits {
		commit()
	}
	return nil
}

// awaitAcks waits until all sent messages are acknowledged, for a share of the time left in ctx.
func (r *shell[M]) awaitAcks(ctx context.Context, share float64) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(share*float64(time.Until(deadline))))
		defer cancel()
	}
	for {
		w := r.settled.Join("")
		if n, _ := r.unconfirmed(); n == 0 || ctx.Err() != nil {
			r.settled.Leave(w)
			return nil
		}
		select {
		case <-w.Woken:
		case <-r.control.stopped:
			return ErrEnded
		case <-ctx.Done():
			r.settled.Leave(w)
		}
	}
}

// entrust adds to t the messages for which this node is responsible, except its own asks, which
// end with it. commit records that other nodes have them.
func (s *slot[M]) entrust(t *transfer) (commit func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range []*queue[M]{&s.carry, &s.buffer} {
		q.takeOut(func(p *parcel[M]) bool {
			if s.here != nil || p.ticket != nil || p.expired(time.Now()) || p.sealed(s.r.typ.Protocol) != nil {
				return false
			}
			n, _ := s.out.Add(protocol.Epoch{}, s.letterOf(p))
			s.out.Get(n).Returned = true
			s.out.Again(n)
			return true
		})
	}
	var last uint64
	for k := range s.out.All {
		if !k.Handled && !s.asks(&k.Item) {
			t.add(s.lane, s.r.self, k.Item.frame, k.Number, last)
			last = k.Number
		}
	}
	for sender, c := range s.custodies { // any order: each has its own sender
		var after uint64
		for _, m := range c.held {
			t.add(s.lane, sender, m.frame, m.number, after)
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

// unconfirmed counts what others have not handled yet, and names some of the shards.
func (r *shell[M]) unconfirmed() (n int, some []string) {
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
