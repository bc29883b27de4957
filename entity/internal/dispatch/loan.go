package dispatch

import (
	"sync"
	"time"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/store/driver"
)

// errNoLoan answers the probe of a loan in every behavior but [incarnation.handle]. The others have
// work to do before or after each message.
const errNoLoan = actor.Error("entity: it cannot be borrowed")

// A loan lets a transaction use an idle entity on its own goroutine, which saves the message that
// would wake it. The actor handles nothing until the loan is given back. It implements txn.Loan.
type loan struct {
	participant
	extension.Cell
}

// lend answers a probe.
func (e *incarnation) lend(a *actor.Ctx[message.Message], p *message.Probe) {
	p.Loan = &loan{participant{of: e, actor: a, woken: true}, admission.CellOf(a)}
}

// Read implements txn.Loan. It runs an optimistic view, and returns the entity's promise that its
// result still holds at the commit. A nil promise has the caller open a session instead, as a type
// with interceptors or an application's codec needs.
func (l *loan) Read(n *txn.Call) (data []byte, promise *driver.Promise) {
	e, h := l.of, l.of.host
	c := new(running.Call)
	c.Init(l.actor, h.Site, l.actor, time.Now().Add(spec.DefaultTimeout))
	defer func() { l.GiveBack(c.Misuse()) }() // a view that has changed the state restarts the entity
	view := h.Type.Method(n.Method)
	needsSession := len(h.Chain) > 0 || !spec.IsBuiltInCodec(h.Type.Settings.Codec)
	if needsSession || view == nil || !view.Optimistic {
		return nil, nil
	}
	c.Message = message.Message{Method: n.Method, Arg: n.Arg, Empties: n.Empties, Caller: n.Caller}
	data, err := e.invoke(e.entity.State(), c)
	if err != nil {
		return nil, nil
	}
	reading := readingOf(view, c, data)
	if reading == nil {
		return nil, nil
	}
	return data, e.entity.Promise(reading)
}

// borrowerOf returns txn.Host.Borrow. region is nil in a Sandbox, whose entities are always woken.
func borrowerOf(region shardhook.Region) func(id string) txn.Loan {
	return func(id string) txn.Loan {
		if region == nil {
			return nil
		}
		cell := region.ActiveCell(id)
		if cell == nil {
			return nil
		}
		boxed := probeMessages.Get()
		defer probeMessages.Put(boxed)
		cell.Borrow(boxed)
		m := boxed.(message.Message)
		p := message.ProbeOf(&m)
		borrowed, _ := p.Loan.(txn.Loan)
		p.Loan = nil
		return borrowed
	}
}

// probeMessages are reused, because a Message in an interface is a large allocation. No behavior
// keeps one.
var probeMessages = sync.Pool{New: func() any { return message.NewProbe() }}
