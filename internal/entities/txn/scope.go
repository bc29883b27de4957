package txn

import (
	"context"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/wire"
)

// A Scope makes the calls of one method within a transaction. They take turns, so a whole execution does one
// thing at a time.
type Scope struct {
	Deadline time.Time

	own    Key
	turn   chan struct{} // a semaphore
	closed chan struct{}
	call   func(ctx context.Context, k Key, owner troupe.ID, c *Call) *reply
	failed *setback // the turn guards it
}

func newScope(own Key, deadline time.Time, call func(context.Context, Key, troupe.ID, *Call) *reply) *Scope {
	return &Scope{Deadline: deadline, own: own, turn: make(chan struct{}, 1), closed: make(chan struct{}), call: call}
}

// Call runs a method or a view of a participant.
func (s *Scope) Call(ctx context.Context, k Key, find Locator, c Call) ([]byte, error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-s.closed:
		return nil, context.Canceled
	}
	if s.failed != nil {
		return nil, s.failed.temporary()
	}
	owner, err := locate(ctx, find, k.ID)
	if err != nil {
		return nil, err
	}
	r := s.call(ctx, k, owner, &c)
	s.failed = r.Setback
	switch {
	case r.Setback != nil:
		return nil, r.Setback.temporary()
	case r.Error != nil:
		return nil, wire.DecodeError(r.Error)
	}
	return r.Data, nil
}

// close follows the method, and returns what keeps its execution from committing.
func (s *Scope) close() *setback {
	defer close(s.closed)
	select {
	case s.turn <- struct{}{}:
		return s.failed
	default:
		return &setback{failTemporarily, s.own, "its method has returned before one of its calls"}
	}
}

func (s *setback) String() string { return describe(s.About) + ": " + s.Reason }

func (s *setback) temporary() error {
	return fmt.Errorf("%w of the transaction, at %v%.0w", engine.ErrTemporary, s, engine.ErrAborted)
}
