package running

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
)

// A ticket stands between the Ctx of a method and a [Call] that may be reused. A call is the largest
// allocation of a message, and many methods of in-memory entities use their Ctx for the ID at most.
//
// An application may keep a Ctx for any time. So a call is reused only if nobody has asked for it, and
// the ticket has enough to make another for a later use. The field kept has these states:
//
//	nil -> the lent call     the Ctx is used first while the call is lent; it is then never reused
//	nil -> &takenBack        the host is done with the call, which goes back to the pool
//	&takenBack -> new call   the Ctx is used first after that
type ticket struct {
	handle spec.Handle // of this ticket
	lent   *Call
	kept   atomic.Pointer[Call]

	site   *Site
	actor  *actor.Ctx[message.Message]
	parent context.Context
	endsAt time.Time
	method string
	nonce  uint64
}

var (
	takenBack Call // is used only for its address
	idleCalls = sync.Pool{New: func() any { return new(Call) }}
)

// Lend is [New] for a host that sets no field of the call, keeps no pointer to it, and ends with
// [Call.TakeBack].
func Lend(s *Site, a *actor.Ctx[message.Message], m *message.Message) *Call {
	if !message.IsPlain(m) || m.Nonce == 0 { // a ticket could not restore it
		return New(s, a, m)
	}
	c := idleCalls.Get().(*Call)
	c.initFor(s, a, m)
	t := c.newTicket()
	*t = ticket{lent: c, site: s, actor: a, parent: c.Parent, endsAt: c.EndsAt, method: m.Method, nonce: m.Nonce}
	t.handle, c.handle = spec.Hide(t), spec.Hide(t)
	return c
}

// ticketsAtOnce is how many tickets a reused call allocates together. A Ctx that is kept keeps all of them.
const ticketsAtOnce = 4

// newTicket returns a zero ticket. A new call allocates only one, because the methods that use their Ctx
// never return a call to the pool.
func (c *Call) newTicket() *ticket {
	switch {
	case c.spareTickets == nil:
		c.spareTickets = make([]ticket, 1)
	case len(c.spareTickets) == 0:
		c.spareTickets = make([]ticket, ticketsAtOnce)
	}
	t := &c.spareTickets[0]
	c.spareTickets = c.spareTickets[1:]
	return t
}

// TakeBack ends the host's use of a call from [Lend].
func (c *Call) TakeBack() {
	t := ticketOf(&c.handle)
	if t == nil {
		return
	}
	if isUnused := t.kept.CompareAndSwap(nil, &takenBack); isUnused {
		spare := c.spareTickets
		*c = Call{}
		c.spareTickets = spare
		idleCalls.Put(c)
	}
}

// ticketOf returns nil for the handle of a call that is not lent.
func ticketOf(h *spec.Handle) *ticket {
	t, _ := spec.Reveal(h).(*ticket)
	return t
}

// redeem returns the call, which is the same each time.
func (t *ticket) redeem() *Call {
	for {
		switch kept := t.kept.Load(); kept {
		case nil:
			t.kept.CompareAndSwap(nil, t.lent)
		case &takenBack:
			t.kept.CompareAndSwap(&takenBack, t.endedCall())
		default:
			return kept
		}
	}
}

func (t *ticket) endedCall() *Call {
	c := &Call{Message: message.Message{Method: t.method, Nonce: t.nonce}}
	c.Init(t.parent, t.site, t.actor, t.endsAt)
	c.End()
	return c
}

// IDOf is FromHandle(h).ID(), but lets the call be reused.
func IDOf(h *spec.Handle) string {
	if t := ticketOf(h); t != nil {
		return t.actor.Name()
	}
	return FromHandle(h).ID()
}
