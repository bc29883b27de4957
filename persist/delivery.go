package persist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/inbox"
	"github.com/troupe-go/troupe/store"
)

// A delivery adapts a durable message to [Entity.Handle].
type delivery struct{ *inbox.Delivery }

// command fills in what the handler's Command leaves out. The store redelivers the message.
func (d delivery) command(c Command) Command {
	c.Key, c.Transient = cmp.Or(c.Key, d.Key), true
	if c.Name == "" && c.Payload == nil {
		c.Payload = d.Data
	}
	return c
}

func (d delivery) settle([]byte, error) { d.Settle() }

// countPanic, when deferred, counts a panic as a failed attempt and lets it continue.
func (d delivery) countPanic() {
	if p := recover(); p != nil {
		d.Fail(fmt.Errorf("panic: %v", p), false)
		d.Settle()
		panic(p)
	}
}

// maxPostponement is how long a message may wait for room in another entity's inbox before its
// failures count. It ends the deadlock of full inboxes that wait for each other.
const maxPostponement = time.Hour

// postpone reports whether err is backpressure. It then leaves the message unsettled, so that it is
// delivered again, before the later ones, without using up an attempt.
func (d delivery) postpone(err error) bool {
	if !errors.Is(err, store.ErrBacklog) || time.Since(time.UnixMicro(max(d.Due, d.Sent))) > maxPostponement {
		return false
	}
	d.Fail(err, false)
	return true
}

// conclude acknowledges the message in w, or fails it. An ask's error is its reply, unless it is
// temporary. Nobody would see the error of a send, so that message is kept.
func (d delivery) conclude(w *store.Write, data []byte, err error, duplicate bool) {
	retry := err != nil && !duplicate && temporary(err)
	if err == nil || d.ReplyTo != "" && !retry {
		d.Acknowledge(w, data, err)
		return
	}
	_, rejection := errors.AsType[actor.Error](err)
	w.Results = nil
	d.Fail(err, duplicate || rejection && !retry)
}

// An outbox collects a command's messages and reminder changes.
type outbox struct {
	sender  context.Context
	service *inbox.Service // nil if the store has no inbox
	typ, id string         // of the entity; id is empty if it cannot receive messages
	mail    store.Mail
	bytes   int
	err     error // fails the command
}

func (o *outbox) post(name string, m store.Message) error {
	if o.service == nil {
		return inbox.ErrNoInbox
	}
	if m.Reminder != "" {
		if m.Entity = o.id; m.Type != o.typ || o.id == "" {
			return fmt.Errorf("persist: only a sharded entity of type %s can set its reminder %q", m.Type, m.Reminder)
		}
		o.cancel(m.Reminder)
	}
	return o.service.Intercept(o.sender, name, m, o.add)
}

func (o *outbox) add(m store.Message) error {
	o.bytes += inbox.Size(&m)
	o.mail.Outbox = append(o.mail.Outbox, m)
	toSelf := m.Type == o.typ && m.Entity == o.id // waiting for its own backlog would never end
	return cmp.Or(o.service.Admit(&m, !toSelf), checkSize("outbox", o.bytes, maxHeldBytes))
}

func (o *outbox) cancel(name string) {
	if o.service != nil {
		o.mail.Merge(store.Mail{Cancels: []string{name}})
	}
}
