package actor

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// An observer is a [Door] that follows the handlers of the cells whose CellConfig.Self leads to it,
// once [System.Observe] has been called. Its methods run on the actor.
type observer[M any] interface {
	// Handling precedes the handler. values, unless nil, are visible in the actor's Ctx until done
	// is called.
	Handling(key string, m M, r extension.Receipt) (values context.Context, done func(error))
	// Handled follows it. err is its failure, if any.
	Handled(key string, took time.Duration, err error)
}

// Observe turns on the interceptors and metrics of the handlers of sharded entities. It is extension API.
func (s *System) Observe() { s.runtime.Observers.Or(observedForever) }

// observedForever is a bit of cell.Runtime.Observers, above the count of temporary callers.
const observedForever = 1 << 30

// StartObserving is [System.Observe] until stop is called. Observation stays on while any caller needs
// it. It is extension API.
func (s *System) StartObserving() (stop func()) {
	s.runtime.Observers.Add(1)
	return sync.OnceFunc(func() { s.runtime.Observers.Add(-1) })
}

// errPanicked is what an observer sees of a panic.
const errPanicked = Error("actor: the handler panicked")

// An observation is an observed run of a handler. The zero value is none.
type observation[M any] struct {
	by    observer[M]
	key   string        // the cell's name
	began time.Duration // by cell.Runtime.Now
	scope *cell.Scope   // has the observer's values; nil if there are none
	done  func(error)   // the result of Handling; it may be nil
}

// begin observes the current message of a managed cell, if that has an observer.
func (o *observation[M]) begin(r *runner[M]) {
	by, ok := r.owner.self.door.(observer[M])
	if !ok {
		return
	}
	values, done := by.Handling(r.core.Name, r.current.m, r.current.receipt)
	*o = observation[M]{by: by, key: r.core.Name, done: done}
	if values != nil {
		o.scope = r.ctx.base.Attach(values)
	}
	o.began = r.core.Runtime().Now()
}

// end reports the handler's result, and does nothing for the zero observation.
func (o *observation[M]) end(r *runner[M], err error) {
	if o.by == nil {
		return
	}
	ended := *o
	*o = observation[M]{}
	ended.by.Handled(ended.key, r.core.Runtime().Now()-ended.began, err)
	if ended.scope != nil {
		values := ended.scope.Detach()
		if err != nil {
			r.cell().needExtras().failedIn = values
		}
	}
	if ended.done != nil {
		ended.done(err)
	}
}

// behaveObserved gives the current message to the behavior, within an observation.
func (r *runner[M]) behaveObserved() (err error) {
	var o observation[M]
	o.begin(r)
	err = errPanicked
	defer func() { o.end(r, err) }()
	return r.behavior(r.ctx, r.current.m)
}

// Values returns what interceptors have attached to the current message, or nil. It is extension
// API.
func (c *Ctx[M]) Values() context.Context { return c.base.Values() }

// MessageContext returns a context that ends with c but keeps the values of the current message,
// such as its trace, while c moves on to later messages. Pass it to goroutines that a handler
// starts. [Ctx.Go] does so itself.
func (c *Ctx[M]) MessageContext() context.Context { return c.base.MessageContext(c) }
