package outbound

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// outlasts reports whether a message must still be handled after this node has ended. An ask ends
// with its caller, unless that is on another node, or is the send of a call-only node.
func (s *Sender) outlasts(m *message.Message) bool {
	return m.Ask == nil || m.Ask.Replier() != nil || s.CallOnly && m.Deadline.IsZero()
}

// Lasting returns copies of the messages that Entrust would take.
func (r *Route) Lasting() (all []message.Message) {
	s := r.out.sender
	r.out.inspect(func(w *window) {
		for m := range w.all {
			if m.state != handled && s.outlasts(&m.Message) {
				all = append(all, m.Message)
				all[len(all)-1].Payload = slices.Clone(m.Payload) // its settlement frees the buffer
			}
		}
	})
	for _, m := range slices.Concat(r.recalled.All(), r.backlog.All(), r.Buffer.All()) {
		if m.Encode() == nil && s.outlasts(&m) {
			all = append(all, m)
		}
	}
	return all
}

// Entrust removes the messages that must outlast this leaving node, and returns them oldest first and
// still charged. If there are any, the route is sealed, because later messages would overtake them.
func (r *Route) Entrust(now time.Time) message.Holding {
	s := r.out.sender
	h := message.Holding{Sender: s.Self, Shard: r.out.shard}
	r.Recall(now)
	if len(r.Lasting()) == 0 {
		return h
	}
	r.Pause()
	r.isSealed = true
	r.out.inspect(func(w *window) { h.Owner = w.to.Home })
	for _, p := range r.out.takeOut(func(m *Pending) bool { return m.state != handled && s.outlasts(&m.Message) }) {
		item := message.Item{}
		if p.state == open {
			item.Token = p.token
		}
		item.Message = p.Extract()
		h.Items = append(h.Items, item)
	}
	for _, m := range r.TakeQueued() {
		switch err := m.Encode(); {
		case err != nil:
			s.Accounts.DropCharged(message.DropUnsent, err, m)
		case m.IsExpired(now) || !s.outlasts(&m):
			s.Accounts.DropCharged(message.DropEnded, message.ErrEnded, m)
		default:
			r.number(&m)
			h.Items = append(h.Items, message.Item{Message: m})
		}
	}
	return h
}

// number gives a message that has never been sent its identity, so that all custodians use the same.
func (r *Route) number(m *message.Message) {
	if m.Number == 0 {
		m.Number = r.out.numbers.Add(1)
	}
	if r.out.sender.Once.Load() || m.IsMove() {
		m.Flags |= envelope.FlagOnce
	}
}

// IsSealed reports whether Entrust has taken messages.
func (r *Route) IsSealed() bool { return r.isSealed }

// Adopt queues the charged messages of a node that has left. A Flush must follow.
func (r *Route) Adopt(all []message.Message) {
	r.Pause()
	r.out.inspect(func(*window) {}) // a sender that had seen the route open has now taken its serial
	for _, m := range all {
		if !r.out.maySendAgain(&m) {
			continue
		}
		m.Serial, m.Since = r.out.numbers.Add(1), time.Time{}
		r.recalled.Push(m)
	}
	r.out.sender.Touch()
}

// VisitAdopted calls visit for each unsettled message that another node has sent first.
func (r *Route) VisitAdopted(visit func(*message.Message)) {
	r.out.inspect(func(w *window) {
		for m := range w.all {
			if m.Origin != nil {
				visit(&m.Message)
			}
		}
	})
	for _, queue := range [][]message.Message{r.recalled.All(), r.backlog.All()} {
		for i := range queue {
			if queue[i].Origin != nil {
				visit(&queue[i])
			}
		}
	}
}
