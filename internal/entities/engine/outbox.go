package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store/driver"
)

// An outbox collects a command's messages and reminder changes.
type outbox struct {
	sender    context.Context
	began     int64          // of the work that has made the call, or 0; see extension.BeganKey
	service   *inbox.Service // nil if the node is no inbox.Node
	typ, id   string         // of the entity; id is empty if it cannot receive messages
	key       string         // the command's idempotency key, or empty
	alias     string         // another spelling of that key, or empty
	keyExpiry int64          // of that key, in Unix microseconds
	mail      driver.Mail    // a cancelled reminder leaves a zero Message in its Outbox
	reminders map[string]int // each name in mail.Cancels, with its index in mail.Outbox or -1
	sent      int            // messages, without reminders
	bytes     int
	large     bool  // see Tx.AllowLarge
	err       error // fails the command
}

// limit returns how many bytes of messages, and of events, the command may store.
func (o *outbox) limit() int {
	if o.large {
		return 256 << 20
	}
	return maxHeldBytes
}

func (o *outbox) post(name string, m driver.Message) error {
	if o.service == nil {
		return inbox.ErrNoInbox
	}
	if m.Reminder != "" {
		if m.Entity = o.id; m.Type != o.typ || o.id == "" {
			return fmt.Errorf("persist: only a sharded entity of type %s can set its reminder %q", m.Type, m.Reminder)
		}
		o.cancel(m.Reminder)
	}
	sender := o.sender
	if m.Key != "" && o.began != 0 { // repeated work may run this command again, and then only the message's key prevents a second effect
		sender = context.WithValue(sender, extension.BeganKey{}, o.began)
	}
	return o.service.Intercept(sender, name, m, o.add)
}

func (o *outbox) add(m driver.Message) error {
	if m.Reminder != "" {
		o.reminders[m.Reminder] = len(o.mail.Outbox)
	} else {
		o.sent++
	}
	toSelf := m.Type == o.typ && m.Entity == o.id
	if toSelf && m.Key != "" && (m.Key == o.key || m.Key == o.alias) {
		inbox.StampKeyTimes(&m, o.keyExpiry)
	}
	o.bytes += inbox.Size(&m)
	o.mail.Outbox = append(o.mail.Outbox, m)
	return cmp.Or(o.service.Admit(&m, !toSelf), checkSize("outbox", o.bytes, o.limit())) // waiting for its own backlog would never end
}

func (o *outbox) cancel(name string) {
	if o.service == nil {
		return
	}
	if o.reminders == nil {
		o.reminders = map[string]int{}
	}
	if at, cancelled := o.reminders[name]; !cancelled {
		o.mail.Cancels = append(o.mail.Cancels, name)
	} else if at >= 0 {
		o.mail.Outbox[at] = driver.Message{}
	}
	o.reminders[name] = -1
}

// reminder reports whether the command has set or cancelled a reminder, and returns the one it set.
func (o *outbox) reminder(name string) (m driver.Message, changed bool) {
	at, changed := o.reminders[name]
	if changed && at >= 0 {
		m = o.mail.Outbox[at]
	}
	return m, changed
}

// close returns the mail to commit.
func (o *outbox) close() driver.Mail {
	if o.reminders != nil {
		_, all := o.reminders[driver.AllReminders]
		o.mail.Outbox = slices.DeleteFunc(o.mail.Outbox, func(m driver.Message) bool { return m.Type == "" || all && m.Reminder != "" })
	}
	return o.mail
}
