package work

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/limit"
)

// An Endpoint connects the Runners of a node with one limit. Stored work may need it before the limit is joined.
type Endpoint struct {
	name  string
	limit atomic.Pointer[Limit]
	gates syncmap.Map // by the Runner's type
}

// A Limit is a limit that has joined a node.
type Limit interface {
	// Report calls the limit's entity.
	Report(limit.Report) (limit.Answer, error)
	// Change stores a change, and waits until it applies.
	Change(context.Context, limit.Change) error
	// Status asks the limit's entity what applies. It is not for a Sandbox.
	Status(ctx context.Context, withKeys bool) (limit.Status, error)
	// KeyName is [KeyNames.Name]. It does not block.
	KeyName(hash uint64) *string
}

type endpointKey string

// EndpointOf returns a node's Endpoint for the named limit.
func EndpointOf(all Components, name string) *Endpoint {
	return all(endpointKey(name), func() any { return &Endpoint{name: name} }).(*Endpoint)
}

// Connect records that the limit is joined.
func (e *Endpoint) Connect(l Limit) { e.limit.Store(&l) }

// Connected reports whether the limit is joined.
func (e *Endpoint) Connected() bool { return e.limit.Load() != nil }

// Ask has the Runner of a type send a report. It does not block.
func (e *Endpoint) Ask(typ string) {
	if g, ok := e.gates.Load(typ); ok {
		wake.Signal(g.(*gate).changed)
	}
}

// Counts returns how many attempts on this node hold a permit, and how many wait for one.
func (e *Endpoint) Counts() (held, waiting int) {
	for _, g := range e.gates.Range {
		h, w := g.(*gate).counts()
		held, waiting = held+h, waiting+w
	}
	return held, waiting
}

// Limit returns nil unless the limit is joined.
func (e *Endpoint) Limit() Limit {
	if l := e.limit.Load(); l != nil {
		return *l
	}
	return nil
}

func (e *Endpoint) send(r limit.Report) (limit.Answer, error) {
	if l := e.Limit(); l != nil {
		return l.Report(r)
	}
	return limit.Answer{}, errors.New("the limit is not joined on this node; call its Join")
}
