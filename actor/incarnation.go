package actor

import (
	"context"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/extension"
)

// An incarnation is the part of a [Ctx] that does not depend on the message type.
type incarnation struct {
	core  *core
	scope *scope // nil until it is first waited on; guarded by the cell's mutex
}

func (in *incarnation) cell() plainControls { return in.core.impl.(plainControls) }

// scope is the standard library's context behind a Ctx that is waited on; derived contexts find it there and need no goroutine.
type scope struct {
	ctx    context.Context
	cancel context.CancelFunc
	values atomic.Pointer[context.Context] // of the current message; see observer
}

func newScope() *scope {
	ctx, cancel := context.WithCancel(context.Background())
	return &scope{ctx: ctx, cancel: cancel}
}

func (s *scope) close() {
	if s != nil {
		s.cancel()
	}
}

// overLocked ends the context; its caller closes the scope when it holds the cell's mutex no more.
func (in *incarnation) overLocked() *scope {
	switch s := in.scope; s {
	case in.core.sys.over:
		return nil
	case nil:
		in.scope = in.core.sys.over
		return nil
	default:
		return s
	}
}

// waited returns the scope, which is made on first use.
func (in *incarnation) waited() *scope {
	in.core.mu.Lock()
	defer in.core.mu.Unlock()
	if in.scope == nil {
		in.scope = newScope()
	}
	return in.scope
}

func (in *incarnation) done() <-chan struct{} { return in.waited().ctx.Done() }

func (in *incarnation) err() error {
	in.core.mu.Lock()
	defer in.core.mu.Unlock()
	if in.scope == nil {
		return nil
	}
	return in.scope.ctx.Err()
}

func (in *incarnation) value(key any) any {
	if _, wantsCell := key.(extension.CellKey); wantsCell {
		return in.core.impl
	}
	s := in.waited()
	if values := s.values.Load(); values != nil {
		if v := (*values).Value(key); v != nil {
			return v
		}
	}
	return s.ctx.Value(key)
}

func (in *incarnation) stopping() StopReason {
	if in.core.phase == unwinding {
		return in.core.reason
	}
	return in.core.stopReason().public()
}

// values returns what an [observer] has attached to the current message, or nil.
func (in *incarnation) values() context.Context {
	if in.core.sys.observed.Load() == 0 {
		return nil
	}
	in.core.mu.Lock()
	defer in.core.mu.Unlock()
	if in.scope != nil {
		if values := in.scope.values.Load(); values != nil {
			return *values
		}
	}
	return nil
}

// messageContext returns c, the incarnation's Ctx, unless the current message has values to keep.
func (in *incarnation) messageContext(c context.Context) context.Context {
	if values := in.values(); values != nil {
		return &messageContext{in.waited().ctx, values, in.core.impl}
	}
	return c
}
