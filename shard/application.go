package shard

import (
	"slices"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// An application implements [message.Application], which documents its methods. It gives refusals and
// dead letters the types that users know.
type application struct {
	*env
	node node
}

func (a application) Content(m *message.Message) any {
	if m.Body != nil {
		return m.Body.Value()
	}
	body, err := a.codec.decode(m.Payload)
	if err == nil {
		return body.Value()
	}
	unread := Unread{From: a.self, Message: slices.Clone(m.Payload), Err: err}
	if m.Origin != nil {
		unread.From = *m.Origin
	}
	return unread
}

// IsDispensable holds for some of Troupe's own messages while the node leaves.
func (a application) IsDispensable(content any) bool {
	return a.isLeaving.Load() && observe.Of(a.node).Hints.Match(a.typ.Name, content)
}

func (a application) DeadLetter(l actor.DeadLetter) { a.node.Home().System().Drop(l) }

func (a application) FullError(to string, v budget.Verdict) error {
	if v == budget.TooManyBytes {
		return &FullError{To: to, Limit: a.typ.Buffer, Bytes: a.typ.BufferBytes, Setting: "Type.BufferBytes of " + a.typ.Name}
	}
	return &FullError{To: to, Limit: a.typ.Buffer, Setting: "Type.Buffer of " + a.typ.Name}
}

func (a application) Members() int {
	if v := a.control.View(); v != nil {
		return len(v.Members)
	}
	return 0
}
