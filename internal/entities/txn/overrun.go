package txn

import (
	"time"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store/driver"
)

// A direct call whose method is slow must not keep the earlier callees locked, since it may be waiting for one of them.
// Undoing it would repeat whatever it has caused outside its entity. So the running method becomes that of a request:
//
//  1. After work.DirectWindow, the callee's node declines the call. The run commits its earlier calls with the request.
//  2. The method returns. Its change is set aside, and is no part of the execution.
//  3. Once the execution is committed, the entity finds the request in its inbox. It commits the change together with
//     the request's acknowledgement and its answer, so the store refuses the change if the request was withdrawn.
//
// If a step fails, the change is undone, and the request is delivered as usual.

// An Answerer returns the answer to a stored message, if that is the request for its direct call.
type Answerer func(request *driver.Message) (answer driver.Message, isOwn bool)

// An overrun belongs to one direct call, and is used by the goroutine of its method.
type overrun struct {
	lock      *Lock
	asker     address
	readInbox bool // the call has found its entity's inbox empty, so the messages there are concurrent with it

	happened bool     // the call has been declined
	answer   Answerer // nil unless the method's outcome is final
}

// WatchMethod precedes the method of a direct call. stop must follow it, and reports whether it has overrun.
func (s *Scope) WatchMethod() (stop func() (overran bool)) {
	o := s.overrun
	timer := time.AfterFunc(work.DirectWindow, o.decline)
	return func() bool {
		o.happened = !timer.Stop()
		return o.happened
	}
}

// AnswerRequest lets the outcome of a method that has overrun be committed.
func (s *Scope) AnswerRequest(with Answerer) { s.overrun.answer = with }

func (o *overrun) decline() {
	id := o.lock.id
	r := refusal(giveWay, id.key, "its method is slow")
	r.Declined, r.Overran, r.Avoid = true, true, busyFor
	o.lock.partition.manager.link.answer(o.asker, id.execution, id.key, r)
}

// commit follows the commit of the execution, which has stored the request.
func (o *overrun) commit(branch *engine.Branch) {
	if o.answer == nil {
		return
	}
	inbox, id := o.lock.host.Inbox, o.lock.id.key
	waiting := inbox.ReadImmediate(id.Type, id.ID)
	for i := range waiting {
		answer, isOwn := o.answer(&waiting[i])
		if !isOwn {
			continue
		}
		if mayOvertake := i > 0 && !o.readInbox; mayOvertake { // the first may have been stored before the call began
			o.lock.host.Forecast.NoteMessage()
			return
		}
		branch.Observe(func(error) { inbox.ReadAgain(id.Type, id.ID) }) // the entity's mailbox may have the request
		mail := driver.Mail{Acks: []driver.Ack{{Position: waiting[i].Position}}, Outbox: []driver.Message{answer}}
		branch.CommitAside(newExecutionID(o.lock.partition.manager.arbitrates), mail)
		return
	}
}
