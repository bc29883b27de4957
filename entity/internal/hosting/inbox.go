package hosting

import (
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// openInbox has the node's inbox deliver the stored messages of a durable type.
func openInbox(t *spec.Type, n inbox.Node, entities deliver.Host[message.Message], rollOut time.Duration) (*deliver.Inbox[message.Message], error) {
	messages := inbox.Of(n)
	methods := n.Component(methodsKey(t.Name), func() any { return &methodHost{Host: entities} }).(*methodHost)
	methods.typ.Store(t)
	if observe.IsDryRun(n.Store()) && !t.BuiltIn {
		methods.checkWith = n.Component
	}
	messages.DeclareMethods(t.Name, append(sorting.Keys(t.Methods), sorting.Keys(t.Aliases)...))
	delivery := t.Delivery()
	delivery.RollOut = rollOut
	opened, err := delivery.OpenHost(n, methods)
	if err != nil {
		return nil, err
	}
	messages.AnswerDeadLetters(message.AnswerDeadLetter)
	messages.KeepDeadLetters(t.Name, t.Settings.KeepDead)
	return opened, nil
}

// A methodHost tells the inbox which methods a type has on this node. During a deployment, a
// message for any other waits for a node that declares it, and does not fail.
type methodHost struct {
	deliver.Host[message.Message]
	typ atomic.Pointer[spec.Type] // a Sandbox can declare a type again
	// checkWith is set only in the check before a deployment, which also decodes the arguments.
	checkWith work.Components
}

// methodsKey is the key of a type's methodHost among a node's components.
type methodsKey string

// Declares reports whether the type can handle a stored message with that method.
func (h *methodHost) Declares(method string) bool {
	t := h.typ.Load()
	if t.Declares(method) || method == message.ExpirePrefix {
		return true
	}
	_, method = message.SplitMethod(method)
	return t.Declares(method) || method == message.UnawaitedMethod
}

// CheckMethod returns why a stored message must not be delivered on this node, or nil.
func (h *methodHost) CheckMethod(m message.Message) error {
	t := h.typ.Load()
	if !h.Declares(m.Method) {
		return &inbox.UndeclaredError{Name: m.Method, Err: callerr.UnknownMethod(t.Name, m.Method)}
	}
	if h.checkWith != nil {
		return t.CheckArgument(h.checkWith, m)
	}
	return nil
}
