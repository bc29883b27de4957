package work

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/limit"
)

// An Endpoint connects the Runners of a node with one limit. Stored work may need it before the limit is joined.
type Endpoint struct {
	name  string
	call  atomic.Pointer[func(limit.Report) (limit.Answer, error)]
	gates sync.Map // by the Runner's type
}

type endpointKey string

// EndpointOf returns a node's Endpoint for the named limit.
func EndpointOf(all Components, name string) *Endpoint {
	return all(endpointKey(name), func() any { return &Endpoint{name: name} }).(*Endpoint)
}

// Connect sets the function that calls the limit's entity.
func (e *Endpoint) Connect(call func(limit.Report) (limit.Answer, error)) { e.call.Store(&call) }

// Connected reports whether the limit is joined.
func (e *Endpoint) Connected() bool { return e.call.Load() != nil }

// Ask has the Runner of a type send a report. It does not block.
func (e *Endpoint) Ask(typ string) {
	if g, ok := e.gates.Load(typ); ok {
		notify(g.(*gate).changed)
	}
}

func (e *Endpoint) send(r limit.Report) (limit.Answer, error) {
	if call := e.call.Load(); call != nil {
		return (*call)(r)
	}
	return limit.Answer{}, errors.New("the limit is not joined on this node; call its Join")
}
