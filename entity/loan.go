package entity

import (
	"sync"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/txn"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/driver"
)

// errNoLoan answers the probe of a loan in every behavior but [incarnation.handle]. The others have work to do before
// or after each message.
const errNoLoan = Error("entity: it cannot be borrowed")

// A loanProbe asks an idle actor's behavior for its entity. It holds a *loan, hidden from the compiler of an application's packages.
type loanProbe struct{ loan any }

// A loan implements txn.Loan.
type loan struct {
	participant
	extension.Cell
}

func (e *incarnation) lend(a *actor.Ctx[Message], p *loanProbe) {
	p.loan = &loan{participant{of: e, actor: a, woken: true}, admission.CellOf(a)}
}

// Read implements txn.Loan. It leaves a type with interceptors or an application's codec to a session.
func (l *loan) Read(n *txn.Call) (data []byte, promise *driver.Promise) {
	e, h := l.of, l.of.host
	c := &call{site: h.site, actor: l.actor, parent: l.actor, deadline: time.Now().Add(DefaultTimeout)}
	defer func() { l.GiveBack(c.err) }() // a view that has changed the state restarts the entity
	view := h.of.method(n.Method)
	needsSession := len(h.chain) > 0 || !builtIn(codecName(h.of.settings.Codec))
	if needsSession || view == nil || !view.optimistic {
		return nil, nil
	}
	c.message = Message{Method: n.Method, Arg: n.Arg, Empties: n.Empties, Caller: n.Caller}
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
func borrowerOf(region shard.Region) func(id string) txn.Loan {
	router, sharded := region.(interface {
		ActiveCell(id string) extension.Cell
	})
	return func(id string) txn.Loan {
		if !sharded {
			return nil
		}
		cell := router.ActiveCell(id)
		if cell == nil {
			return nil
		}
		message := probeMessages.Get()
		defer probeMessages.Put(message)
		cell.Borrow(message)
		p := message.(Message).probe
		borrowed, _ := p.loan.(txn.Loan)
		p.loan = nil
		return borrowed
	}
}

// probeMessages are reused, because a Message in an interface is a large allocation. No behavior keeps one.
var probeMessages = sync.Pool{New: func() any { return Message{probe: new(loanProbe)} }}
