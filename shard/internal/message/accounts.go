package message

import (
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/shard/internal/budget"
)

// An Application is what the accounts need of the type that they serve.
type Application interface {
	// Content returns the user's form of a message, for a dead letter.
	Content(m *Message) any
	// IsDispensable reports whether the loss of such a message loses no data, and needs no report.
	IsDispensable(content any) bool
	// DeadLetter reports a dropped message to the user.
	DeadLetter(actor.DeadLetter)
	// FullError returns the refusal of a message for which the budget has no room.
	FullError(to string, v budget.Verdict) error
	// Members returns the size of the cluster.
	Members() int
}

// Accounts charges a type's messages on one node to its budget, and reports those that are dropped.
// It is safe for concurrent use, and may be called under any lock of the type.
type Accounts struct {
	Type     string
	Buffer   int // the number of messages that the budget allows
	Budget   *budget.Budget
	Counts   drops.Counter[string]
	Warnings *drops.Log
	App      Application
}

// Describe names an entity, as type/id. A long or unprintable ID is shortened and quoted.
func (a *Accounts) Describe(id string) string { return a.Type + "/" + printable.ID(id) }

// Refuse wraps an error, which may be nil, for the sender of a message.
func (a *Accounts) Refuse(id string, err error) error {
	if err == nil {
		return nil
	}
	return remote.TellError(a.Describe(id), err)
}

// Charge reserves room for m, or returns a refusal.
func (a *Accounts) Charge(m *Message) error {
	if v := a.Budget.Take(m.ID, m.Size); v != budget.Granted {
		return a.App.FullError(a.Describe(m.ID), v)
	}
	return nil
}

// Force charges a message that has been accepted, and can no longer be refused.
func (a *Accounts) Force(m *Message) { a.Budget.Force(m.ID, m.Size) }

// Overdraw charges a message that counts against its sender's budget too, and reports whether there
// was room. Refusing it blocks that sender's messages to the whole shard, so the limit is what all
// members can have sent.
func (a *Accounts) Overdraw(m *Message) bool {
	if a.Budget.Len()/a.Buffer >= 2*max(a.App.Members(), 1) {
		return a.Budget.Take(m.ID, m.Size) == budget.Granted
	}
	a.Force(m)
	return true
}

// Refund frees the room of m.
func (a *Accounts) Refund(m *Message) { a.Budget.Give(m.ID, m.Size) }

// Enqueue charges m and appends it to q, or returns a refusal.
func (a *Accounts) Enqueue(q *Queue, m *Message) error {
	err := a.Charge(m)
	if err == nil {
		q.Push(*m)
	}
	return err
}

// Deposit returns the receipt that refunds a charged message once it has been handled.
func (a *Accounts) Deposit(m *Message) *Deposit {
	return &Deposit{Tag: m.Tag, Size: m.Size, budget: a.Budget, id: m.ID}
}

// Drop gives up a message that is not charged. It is counted and logged, its asker gets err, and it
// becomes a dead letter. A request that only this node's end has stopped goes back to its sender instead.
func (a *Accounts) Drop(m *Message, why string, err error) {
	if m.Request != nil && why == DropEnded {
		m.Request.Return()
		return
	}
	a.Counts.Add(why)
	ask, content := m.Tracker(), a.App.Content(m)
	isDispensable := a.App.IsDispensable(content)
	// Watches and connections cancel an ask in each move, so that is not worth a warning.
	isCancelled := why == DropExpired && ask.Abandoned() && !timing.Due(m.Deadline, time.Now())
	if !isCancelled && !isDispensable {
		a.Warnings.Warn("message dropped", why, slog.String("to", a.Describe(m.ID)), slog.Any("error", err))
	}
	mayHaveRun := why == DropUnconfirmed || why == DropPoison || why == DropExpired || m.IsRepeat() || ask.Started()
	if !mayHaveRun {
		err = actorhook.Fated(err, actor.NotHandled)
	}
	if !ask.IsZero() {
		ask.Drop(a.Refuse(m.ID, err))
	}
	if m.Request != nil {
		m.Request.Handled()
	}
	if !isDispensable {
		a.App.DeadLetter(actor.DeadLetter{To: a.Describe(m.ID), Message: content, Reason: actor.Reason(why)})
	}
}

// DropCharged refunds and drops messages that were taken out of a queue.
func (a *Accounts) DropCharged(why string, err error, all ...Message) {
	for i := range all {
		a.Refund(&all[i])
		a.Drop(&all[i], why, err)
	}
}

// DropUndelivered refunds and drops charged messages that have found no owner in time. The reason
// says whether an earlier owner may have handled them. wrap adds to the error.
func (a *Accounts) DropUndelivered(wrap func(error) error, all ...Message) {
	for _, m := range all {
		if m.IsRepeat() {
			a.DropCharged(DropUnconfirmed, wrap(ErrUnconfirmed), m)
		} else {
			a.DropCharged(DropHomeless, wrap(ErrHomeless), m)
		}
	}
}
