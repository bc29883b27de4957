package dispatch

import (
	"strings"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

// A source is a set of the ways in which a message can arrive.
type source uint8

const (
	fromMailbox source = 1 << iota // not stored
	fromTimer
	fromInbox
)

// A reservedMethod is one that Troupe handles itself. Each expects its own source, and from any
// other its name is that of an unknown method. A plain message so cannot pose as a task's result.
type reservedMethod struct {
	name     string
	isPrefix bool
	from     source

	// Exactly one of these is set. The second is for any type, and makes the entity live.
	durable func(*command) error
	live    func(*liveEntity, *running.Call) error
}

var reservedMethods []reservedMethod

func init() { // the handlers lead back to the table, so it cannot be the variable's initializer
	reservedMethods = []reservedMethod{
		{name: message.RequestPrefix, isPrefix: true, from: fromInbox, durable: (*command).answerRequest},
		{name: message.ResultPrefix, isPrefix: true, from: fromInbox, durable: func(c *command) error { return c.handle(c.of.takeResult) }},
		{name: message.WatchPrefix, isPrefix: true, from: fromMailbox, durable: (*command).watch},
		{name: message.ExpirePrefix, isPrefix: true, from: fromInbox | fromTimer, durable: func(c *command) error { return c.handle(c.of.expire) }},
		{name: message.LockMethod, from: fromMailbox, durable: func(*command) error { return nil }}, // locks are served before each message
		{name: message.IndexMethod, from: fromMailbox, durable: (*command).rewriteEntries},
		{name: message.RepairMethod, from: fromMailbox, durable: func(c *command) error { return c.runRepair(false) }},

		{name: message.LiveMethod, from: fromMailbox, live: (*liveEntity).serve},
		{name: message.AdmitMethod, from: fromMailbox, live: (*liveEntity).serve},
		{name: message.AdmittedPrefix, isPrefix: true, from: fromMailbox, live: (*liveEntity).callAdmitted},
		{name: message.PresenceMethod, from: fromMailbox, live: (*liveEntity).present},
		{name: message.MoveMethod, from: fromMailbox, live: (*liveEntity).arrive},
	}
}

// reservedNamed returns the zero value for an application's method.
func reservedNamed(name string) reservedMethod {
	if message.MayBeReserved(name) {
		for _, r := range reservedMethods {
			if name == r.name || r.isPrefix && strings.HasPrefix(name, r.name) {
				return r
			}
		}
	}
	return reservedMethod{}
}

// reservedFor is reservedNamed for an actor's current message. It also returns the zero value if
// that has the wrong source.
func reservedFor(a *actor.Ctx[message.Message], m *message.Message) reservedMethod {
	r, from := reservedNamed(m.Method), fromMailbox
	if r.name != "" && inbox.Current(a) != nil {
		from = fromInbox
	} else if m.Timer {
		from |= fromTimer
	}
	if r.from&from == 0 {
		return reservedMethod{}
	}
	return r
}

// isForLive reports whether a message is a request of a connection, a run of the presence function
// or a move.
func isForLive(a *actor.Ctx[message.Message], m *message.Message) bool {
	return reservedFor(a, m).live != nil
}
