package dispatch

import (
	"time"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/txn"
)

// An admissionPolicy tells overload control which messages it may refuse, and which entities it
// should not delay. It implements [admission.Policy].
type admissionPolicy struct {
	*running.Site
	transactions *txn.Service // nil in memory, where nobody asks for Awaited
}

// KindOf exempts the reserved methods, and all calls to built-in types, which carry on work that
// has begun.
func (p admissionPolicy) KindOf(value any) admission.Kind {
	call := value.(message.Message)
	switch m := p.Type.Method(message.WithoutAdmission(call.Method)); {
	case m == nil || p.Type.BuiltIn || outlivesSender(&call):
		return admission.Exempt
	case m.View:
		return admission.View
	}
	return admission.Method
}

// outlivesSender reports whether m is a send from a node that only calls, which may no longer be
// there to hear of a refusal.
func outlivesSender(m *message.Message) bool {
	p, isAsk := actorhook.PromiseOf(message.ReplyOf(m))
	if !isAsk || !m.SenderWaits {
		return false
	}
	_, expires := p.Deadline()
	return !expires
}

// Awaited reports whether a transaction waits for an entity.
func (p admissionPolicy) Awaited(id string) bool {
	return p.transactions.Locks.Awaited(txn.Key{Type: p.Name, ID: id})
}

// Connected reports whether an entity has connections.
func (p admissionPolicy) Connected(id string) bool { return p.Tables.Has(id) }

// admit calls handle, unless the current message of an in-memory entity is refused. For a durable
// entity, the engine decides that.
func (h *base) admit(a *actor.Ctx[message.Message], handle func()) {
	permit, admitted := h.admission.Admit(a, admission.Request{IsFirstStep: true})
	if admitted {
		handle()
		permit.Replied()
	}
}

// admitIfStart returns false if it has refused the start of a new run. The repeat of a start is
// never refused, because its caller must learn that the run exists.
func (e *incarnation) admitIfStart(a *actor.Ctx[message.Message], m *message.Message) (admitted bool) {
	if !m.Refusable || e.existingState() != nil {
		return true
	}
	return e.host.admission.AdmitStart(a, func() bool {
		e.entity.Load()
		err := e.entity.Sync() // if the load has failed, the command reports that
		return err == nil && e.existingState() == nil
	})
}

// missingIdle is how long an absent entity stays in memory. It is short, because callers can name
// any number of those.
const missingIdle = 5 * time.Second

// passivateIfMissing stops a starting entity soon if it is absent, unless a method creates it or it
// has a connection.
func (e *incarnation) passivateIfMissing(a *actor.Ctx[message.Message]) {
	cell, id := admission.CellOf(a), a.Name()
	if !e.isAbsent() || cell.Region() == nil {
		return
	}
	time.AfterFunc(missingIdle, func() {
		if e.host.Remembers {
			e.forgetIfMissing(a, cell, id)
		} else if a.Err() == nil && cell.Region().MayPassivate(id) && !e.host.Tables.Has(id) {
			cell.PassivateIf(e.isAbsent)
		}
	})
}
