package flow

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/window"
)

type item struct {
	seq  uint64
	data []byte
}

// A dispatcher assigns a producer's messages to consumers. Each unacknowledged message is either
// waiting or in exactly one session. It does no I/O.
type dispatcher struct {
	pulling     bool
	waiting     []item // in order
	sessions    []*session
	lastSession uint64
	redelivered uint64
}

// A session is the acknowledgement window of one consumer. Demand is its limit minus its length,
// so a repeated or lost heartbeat cannot change it.
type session struct {
	consumer peer
	number   uint64
	limit    int
	heard    time.Time
	out      window.Out[item]
}

func (s *session) demand() int { return s.limit - s.out.Len() }

func (s *session) data(n, after uint64, it item) packet {
	return packet{s.consumer, frame{Kind: kindData, Session: s.number, N: n, After: after, Seq: it.seq, Data: it.data}}
}

// receive takes a consumer's frame and returns the messages that it acknowledges.
func (d *dispatcher) receive(p packet, now time.Time) (acked []item) {
	i := slices.IndexFunc(d.sessions, func(s *session) bool { return s.consumer == p.peer })
	if i < 0 {
		if p.Kind == kindDemand {
			d.lastSession++
			d.sessions = append(d.sessions, &session{consumer: p.peer, number: d.lastSession, limit: min(p.Window, maxWindow), heard: now})
		}
		return nil
	}
	s := d.sessions[i]
	s.heard = now
	if p.Kind == kindBye {
		d.remove(i)
	} else if p.Kind == kindAck && p.Session == s.number {
		for _, r := range p.Ranges {
			s.out.Confirm(r, func(it item) { acked = append(acked, it) })
		}
		if s.out.Heard(len(acked) > 0); p.Again > 0 {
			s.out.Again(p.Again)
		}
	}
	return acked
}

func (d *dispatcher) remove(i int) {
	for k := range d.sessions[i].out.All {
		d.waiting = append(d.waiting, k.Item)
		d.redelivered++
	}
	sorting.Func(d.waiting, func(a, b item) int { return cmp.Compare(a.seq, b.seq) })
	d.sessions = slices.Delete(d.sessions, i, i+1)
}

// tick removes silent consumers and queries those that make no progress.
func (d *dispatcher) tick(now time.Time) (out []packet) {
	for i, s := range slices.Backward(d.sessions) {
		if now.Sub(s.heard) > consumerTimeout {
			d.remove(i)
		} else if s.out.Tick(now, tickEvery, 2*time.Second) {
			first, last, _ := s.out.Span()
			out = append(out, packet{s.consumer, frame{Kind: kindQuery, Session: s.number, Ranges: []window.Range{{Lo: first, Hi: last}}}})
		}
	}
	return out
}

// oldestRemote returns the oldest delivery to a consumer on another node, or nil. Consumers on this
// node report their own. Call it right after tick, which records the times.
func (d *dispatcher) oldestRemote(stream string, self troupe.ID) (oldest *unacknowledged) {
	for _, s := range d.sessions {
		if k := s.out.First(); k != nil && s.consumer.node != self {
			oldest = older(oldest, &unacknowledged{stream, k.Item.seq, k.Accepted(), s.consumer.node})
		}
	}
	return oldest
}

func (d *dispatcher) active() []*session {
	if d.pulling {
		return d.sessions
	}
	return d.sessions[:min(1, len(d.sessions))]
}

func (d *dispatcher) demand() (n int) {
	for _, s := range d.active() {
		n += s.demand()
	}
	return n
}

// dispatch returns the messages to resend, and the new ones for which there is demand.
func (d *dispatcher) dispatch() (out []packet) {
	for _, s := range d.sessions {
		for k, after := s.out.Next(); k != nil; k, after = s.out.Next() {
			out = append(out, s.data(k.Number, after, k.Item))
			s.out.Sent(k)
			d.redelivered++
		}
	}
	for len(d.waiting) > 0 && d.demand() > 0 {
		s := slices.MaxFunc(d.active(), func(a, b *session) int { return cmp.Compare(a.demand(), b.demand()) })
		n, after := s.out.Add(d.waiting[0])
		out = append(out, s.data(n, after, d.waiting[0]))
		d.waiting[0] = item{}
		d.waiting = d.waiting[1:]
	}
	return out
}
