package flow

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/window"
)

// A receiver orders and deduplicates a consumer's messages. It does no I/O.
type receiver struct {
	sources map[peer]*source
	ready   []packet // not yet given to the handler
}

// A source is the latest session of one producer.
type source struct {
	session uint64
	heard   time.Time
	in      window.In
}

// receive takes a data or query frame and returns the answer, if any.
func (r *receiver) receive(p packet, now time.Time) []packet {
	s := r.sources[p.peer]
	if s == nil || s.session < p.Session { // the producer has taken back what it sent before
		s = &source{session: p.Session}
		r.sources[p.peer] = s
		r.ready = slices.DeleteFunc(r.ready, func(old packet) bool { return old.peer == p.peer })
	}
	s.heard = now
	ack, send := frame{Kind: kindAck, Session: p.Session}, false
	switch {
	case p.Session != s.session:
	case p.Kind == kindQuery && len(p.Ranges) == 1:
		ack.Ranges, ack.Again = s.in.Asked(p.Ranges[0].Lo, p.Ranges[0].Hi)
		send = true
	case p.Kind == kindData:
		switch s.in.Arrive(p.N, p.After) {
		case window.New:
			r.ready = append(r.ready, p)
		case window.Gap:
			ack.Again, send = s.in.Missing()
		case window.Repeat:
		}
	}
	if !send {
		return nil
	}
	return []packet{{p.peer, ack}}
}

func (r *receiver) pop() packet {
	p := r.ready[0]
	r.ready[0] = packet{}
	r.ready = r.ready[1:]
	return p
}

// handled returns a message's acknowledgement.
func (r *receiver) handled(p packet) packet {
	ack := frame{Kind: kindAck, Session: p.Session}
	if s := r.sources[p.peer]; s != nil && s.session == p.Session {
		s.in.Handled(p.N)
		ack.Ranges = []window.Range{{Lo: 1, Hi: p.N}} // cumulative, which makes up for a lost one
	}
	return packet{p.peer, ack}
}

// expire forgets producers that have been silent for long.
func (r *receiver) expire(now time.Time) {
	maps.DeleteFunc(r.sources, func(_ peer, s *source) bool { return s.in.Open() == 0 && now.Sub(s.heard) > time.Minute })
}
