// Package probe dials suspected members and the node's own listener, for crash detection.
package probe

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/transport"
)

// A Prober dials members whose link broke, and this node's own listener. The node's loop owns it.
type Prober struct {
	*node.Env
	isolation time.Duration // zero: nobody is dialed
	ctx       context.Context
	cancel    context.CancelFunc
	stop      map[member.ID]context.CancelFunc
	running   sync.WaitGroup
}

const (
	redialsOften = 20              // attempts with a tenth of Times.Isolation between them; then half of it
	selfEvery    = 5 * time.Second // between two looks at the own listener
)

// Follow starts and ends redials so that they are of exactly these members.
func (r *Prober) Follow(suspects []member.ID) {
	for id, stop := range r.stop {
		if !slices.Contains(suspects, id) {
			stop()
			delete(r.stop, id)
		}
	}
	for _, id := range suspects {
		if r.stop[id] != nil {
			continue
		}
		ctx, stop := context.WithCancel(r.ctx)
		r.stop[id] = stop
		r.running.Go(func() { r.redial(ctx, id, r.isolation) })
	}
}

// Close stops all and waits for them.
func (r *Prober) Close() {
	r.cancel()
	r.running.Wait()
}

func (r *Prober) redial(ctx context.Context, id member.ID, isolation time.Duration) {
	for attempt := 0; ; attempt++ {
		if result := r.dial(ctx, id, isolation); ctx.Err() == nil { // one that was called off says nothing
			_ = r.Submit(ctx, gossip.Dialed{Peer: id, Result: result})
		}
		gap := isolation / 10
		if attempt >= redialsOften {
			gap = isolation / 2
		}
		if !wake.Sleep(ctx, gap) {
			return
		}
	}
}

// dial makes one attempt to reach a node.
func (r *Prober) dial(ctx context.Context, id member.ID, within time.Duration) gossip.DialResult {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	switch err := r.Endpoint.Probe(ctx, id); {
	case err == nil:
		return gossip.Answered
	case !errors.Is(err, transport.ErrGone):
		return gossip.Silent
	case errors.Is(err, transport.ErrRefused):
		return gossip.Replaced
	default:
		return gossip.Refused
	}
}

// watchListener looks whether the own listener can be reached, as peers do. It
// says so only where it could be at first: behind some routers a node never
// reaches itself by the address that it advertises.
func (r *Prober) watchListener(ctx context.Context, isolation time.Duration) {
	for reached := false; ; {
		gap := selfEvery
		result := r.dial(ctx, r.Self, isolation)
		reached = reached || result == gossip.Answered
		if ctx.Err() == nil && reached {
			_ = r.Submit(ctx, gossip.Dialed{Peer: r.Self, Result: result})
			if result == gossip.Refused {
				gap = isolation / 10
			}
		}
		if !wake.Sleep(ctx, gap) {
			return
		}
	}
}

// Start returns a prober. If enabled, it watches the node's own listener.
func Start(env *node.Env, isolation time.Duration, enabled bool) *Prober {
	r := &Prober{Env: env, isolation: isolation, stop: map[member.ID]context.CancelFunc{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	if enabled {
		r.running.Go(func() { r.watchListener(r.ctx, isolation) })
	}
	return r
}
