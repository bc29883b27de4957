package txn

import "github.com/troupe-go/troupe/store"

// A callStack has the methods of an execution that are running: the initiator's first, and the
// innermost call last. An execution does one thing at a time, so the stack can put the messages of
// all its methods into the order in which they were sent. The execution's mutex guards it.
type callStack []runningMethod

type runningMethod struct {
	entity Key
	// progress is what the method has reported with its latest call.
	progress progress
	// nested has the messages of the method's calls that have returned.
	nested []nestedMessages
}

// progress describes a method at the moment at which it makes a call.
type progress struct {
	Sent    int  `cbor:"1,keyasint,omitempty"` // the number of durable messages that it has sent
	Indexed bool `cbor:"2,keyasint,omitempty"` // it can be asked for its entity's index entries
}

// nestedMessages are all the messages that one call has sent, at any depth.
type nestedMessages struct {
	after    int // the number of the caller's own messages that precede them
	messages []sentMessage
}

type sentMessage struct {
	sender Key
	store.Message
}

// push begins a call that the innermost method makes.
func (s *callStack) push(callee Key, caller progress) {
	(*s)[len(*s)-1].progress = caller
	*s = append(*s, runningMethod{entity: callee})
}

// pop ends the innermost call. own has the messages that its method has sent itself.
func (s *callStack) pop(own []store.Message) {
	last := len(*s) - 1
	messages, caller := (*s)[last].messages(own), &(*s)[last-1]
	if len(messages) > 0 {
		caller.nested = append(caller.nested, nestedMessages{caller.progress.Sent, messages})
	}
	*s = (*s)[:last]
}

// indexedCallers returns the entities of a type whose methods wait for a call, and can report their index entries.
func (s *callStack) indexedCallers(typ string) (callers []Key) {
	for _, m := range (*s)[:len(*s)-1] {
		if m.entity.Type == typ && m.progress.Indexed {
			callers = append(callers, m.entity)
		}
	}
	return callers
}

// messages merges the method's own messages with those of its calls, in the order of sending.
func (m *runningMethod) messages(own []store.Message) (all []sentMessage) {
	calls := m.nested
	for i, message := range own {
		for ; len(calls) > 0 && calls[0].after <= i; calls = calls[1:] {
			all = append(all, calls[0].messages...)
		}
		all = append(all, sentMessage{m.entity, message})
	}
	for _, call := range calls {
		all = append(all, call.messages...)
	}
	return all
}
