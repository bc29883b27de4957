package running

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A lifetime is the part of a call that the method's goroutines share.
type lifetime struct {
	Parent context.Context // has the interceptors' values, and ends when the entity is forced to stop
	EndsAt time.Time       // the deadline; the host may move it until the method begins

	mu      sync.Mutex
	ended   bool
	effects []func(context.Context) // see OnCommit
	ctx     context.Context         // made on first use, because most methods never need its timer
	cancel  context.CancelFunc      // set together with ctx
	chain   []string                // see Call.Chain; nil until the first nested call
	keys    *work.UsedKeys          // made on first use
}

// lazyContext returns the context that ends with the call.
func (l *lifetime) lazyContext() context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx == nil {
		l.ctx, l.cancel = context.WithDeadline(l.Parent, l.EndsAt)
		if l.ended {
			l.cancel()
		}
	}
	return l.ctx
}

// End ends the call and its context. It can be repeated.
func (l *lifetime) End() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	if l.cancel != nil {
		l.cancel()
	}
}

func (l *lifetime) restart() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.effects, l.ctx, l.cancel, l.keys, l.ended = nil, nil, nil, nil, false
}

// Running reports whether the call has not ended yet.
func (l *lifetime) Running() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.ended
}

// OnCommit adds an effect, which runs once the method has succeeded and its changes are durable. It
// reports false, and drops f, if the call has ended.
func (l *lifetime) OnCommit(f func(context.Context)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		l.effects = append(l.effects, f)
	}
	return !l.ended
}

// Effects returns the effects in their order. It takes no lock, so call it only after the method
// has returned.
func (l *lifetime) Effects() []func(context.Context) { return l.effects }

// UsedKeys returns the derived keys that the method's nested calls have used so far.
func (l *lifetime) UsedKeys() *work.UsedKeys {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.keys == nil {
		l.keys = new(work.UsedKeys)
	}
	return l.keys
}

// Chain returns Message.Callers for the method's nested calls: the entities that wait for this
// call, and then its own. The nested calls share the slice, so it has no spare capacity.
func (c *Call) Chain() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.chain == nil {
		c.chain = append(slices.Clip(c.Message.Callers), c.Site.Name+"/"+c.Actor.Name())
	}
	return slices.Clip(c.chain)
}

// Post runs f on Tx, and reports true, if c is a running method of a durable entity. c may be nil.
// It holds the mutex, because the method's other goroutines may send too.
func (c *Call) Post(f func(*engine.Tx) error) (posted bool, err error) {
	if c == nil || c.Tx == nil {
		return false, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return false, nil
	}
	return true, f(c.Tx)
}
