package engine

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store/driver"
)

// A delivery adapts a durable message to [Entity.Handle].
type delivery struct{ *inbox.Delivery }

// command fills in what the handler's Command leaves out. The store redelivers the message.
func (d delivery) command(c Command) Command {
	c.Key, c.Transient = cmp.Or(c.Key, d.Key), true
	if d.IsResent() { // a key that the handler takes from the message's data must not overrule the operator
		c.Key, c.Alias = d.Key, ""
	}
	if c.Name == "" && c.Payload == nil {
		c.Payload = d.Data
	}
	return c
}

// Reply follows the commit. The result has gone into the write.
func (d delivery) Reply([]byte, error) { d.Settle() }

// countPanic, when deferred, counts a panic as a failed attempt and lets it continue.
func (d delivery) countPanic() {
	if p := recover(); p != nil {
		d.Interrupt()
		d.Fail(fmt.Errorf("panic: %v", p), false)
		d.Settle()
		panic(p)
	}
}

// answer acknowledges the message in w, and adds m to the same trace. No backlog can refuse m.
func (d delivery) answer(w *driver.Write, m driver.Message) {
	m.Metadata = d.Metadata
	w.Mail.Outbox = append(w.Mail.Outbox, m)
	d.Acknowledge(w, nil, nil)
}

// conclude acknowledges the message in w, or fails it. An ask's error is its reply, unless it is
// temporary. Nobody would see the error of a send, so that message is kept. If its sender expects
// refusals, one of those ends the message instead.
func (d delivery) conclude(w *driver.Write, data []byte, err error, duplicate bool) {
	retry := err != nil && !duplicate && Temporary(err)
	if err == nil || d.ReplyTo != "" && !retry {
		d.Acknowledge(w, data, err)
		return
	}
	_, rejection := errors.AsType[actor.Error](err)
	final := duplicate || rejection && !retry || errors.Is(err, inbox.ErrNestedKeyExpired)
	if !retry && d.IsRefusal != nil && d.IsRefusal(err, final) {
		d.Refuse(w, err)
		return
	}
	w.Results = nil
	d.Outage = isOutage(err)
	d.Fail(err, final)
}
