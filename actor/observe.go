package actor

import (
	"context"
	"sync"
	"time"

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
func (s *System) Observe() { s.observed.Or(observedForever) }

// observedForever is a bit of System.observed, above the count of temporary callers.
const observedForever = 1 << 30

// StartObserving is [System.Observe] until stop is called. Observation stays on while any caller needs
// it. It is extension API.
func (s *System) StartObserving() (stop func()) {
	s.observed.Add(1)
	return sync.OnceFunc(func() { s.observed.Add(-1) })
}

// errPanicked is what an observer sees of a panic.
const errPanicked = Error("actor: the handler panicked")

// An observation is an observed run of a handler. The zero value is none.
type observation[M any] struct {
	by    observer[M]
	key   string
	began time.Duration
	scope *scope // that has the values
	done  func(error)
}

// begin observes the message in hand of a managed cell, if that has an observer.
func (o *observation[M]) begin(c *Cell[M]) {
	by, ok := c.owner.self.door.(observer[M])
	if !ok {
		return
	}
	values, done := by.Handling(c.name, c.at.m, c.at.with)
	*o = observation[M]{by: by, key: c.name, done: done}
	if values != nil {
		if s := c.ctx.base.waited(); s != c.sys.over {
			s.values.Store(new(values))
			o.scope = s
		}
	}
	o.began = c.sys.now()
}

func (o *observation[M]) end(c *Cell[M], err error) {
	if o.by == nil {
		return
	}
	ended := *o
	*o = observation[M]{}
	ended.by.Handled(ended.key, c.sys.now()-ended.began, err)
	if ended.scope != nil {
		values := ended.scope.values.Swap(nil)
		if err != nil {
			c.owned().failedIn = values
		}
	}
	if ended.done != nil {
		ended.done(err)
	}
}

// behaveObserved gives the message in hand to the behavior.
func (c *Cell[M]) behaveObserved() (err error) {
	var o observation[M]
	o.begin(c)
	err = errPanicked
	defer func() { o.end(c, err) }()
	return c.behavior(c.ctx, c.at.m)
}

// Values returns what interceptors have attached to the current message, or nil. It is extension
// API.
func (c *Ctx[M]) Values() context.Context { return c.base.values() }

// MessageContext returns a context that ends with c but keeps the values of the current message,
// such as its trace, while c moves on to later messages. Pass it to goroutines that a handler
// starts. [Ctx.Go] does so itself.
func (c *Ctx[M]) MessageContext() context.Context { return c.base.messageContext(c) }

type messageContext struct {
	context.Context
	values context.Context
	cell   any
}

func (c *messageContext) Value(key any) any {
	if key == (extension.CellKey{}) {
		return c.cell
	}
	if v := c.values.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}
