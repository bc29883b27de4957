package entity

import (
	"strings"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A Message's method may start with one of these prefixes, which are stored. Its argument is then an
// envelope.
const (
	requestPrefix = work.RequestPrefix // a request
	resultPrefix  = work.ResultPrefix  // an encodedResult
	watchPrefix   = "troupe.watch:"    // a watchRequest; the view's name may be empty
	expirePrefix  = "troupe.expire:"   // a lastChange; no name follows
)

// These are whole names, of messages that are never delivered from the store.
const (
	liveMethod     = "troupe.live:"        // a live.Request
	presenceMethod = "troupe.presence:"    // no argument
	lockMethod     = extension.LockMessage // no argument; a transaction waits for the entity
	indexMethod    = "troupe.index:"       // the name of an index that is being built
	repairMethod   = "troupe.repair:"      // a repairRequest
	moveMethod     = extension.MoveMessage // a move
)

// A source is a set of the ways in which a message can arrive.
type source uint8

const (
	fromMailbox source = 1 << iota // not stored
	fromTimer
	fromInbox
)

// A reservedMethod is one that Troupe handles itself. From any other source, its name is that of an unknown method.
type reservedMethod struct {
	name     string
	isPrefix bool
	from     source
	// One of these is set. The second is for any type, and makes the entity live.
	durable func(*command) error
	live    func(l *liveEntity, c *call) error
}

var reservedMethods []reservedMethod

func init() { // the handlers refer to the table
	reservedMethods = []reservedMethod{
		{name: requestPrefix, isPrefix: true, from: fromInbox, durable: answerRequest},
		{name: resultPrefix, isPrefix: true, from: fromInbox, durable: func(c *command) error { return c.handle(c.of.takeResult) }},
		{name: watchPrefix, isPrefix: true, from: fromMailbox, durable: watch},
		{name: expirePrefix, isPrefix: true, from: fromInbox | fromTimer, durable: func(c *command) error { return c.handle(c.of.expire) }},
		{name: lockMethod, from: fromMailbox, durable: func(*command) error { return nil }}, // locks are served before each message
		{name: indexMethod, from: fromMailbox, durable: rewriteEntries},
		{name: repairMethod, from: fromMailbox, durable: func(c *command) error { return runRepair(c, false) }},
		{name: liveMethod, from: fromMailbox, live: (*liveEntity).serve},
		{name: admitMethod, from: fromMailbox, live: (*liveEntity).serve},
		{name: admittedPrefix, isPrefix: true, from: fromMailbox, live: callAdmitted},
		{name: presenceMethod, from: fromMailbox, live: (*liveEntity).present},
		{name: moveMethod, from: fromMailbox, live: arrive},
	}
}

// reservedNamed returns the zero value for an application's method.
func reservedNamed(name string) reservedMethod {
	if strings.HasPrefix(name, "troupe.") {
		for _, r := range reservedMethods {
			if name == r.name || r.isPrefix && strings.HasPrefix(name, r.name) {
				return r
			}
		}
	}
	return reservedMethod{}
}

// reservedFor is reservedNamed for an actor's current message.
func reservedFor(a *actor.Ctx[Message], m *Message) reservedMethod {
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

func splitMethod(name string) (prefix, method string) {
	if r := reservedNamed(name); r.isPrefix {
		return r.name, name[len(r.name):]
	}
	return "", name
}
