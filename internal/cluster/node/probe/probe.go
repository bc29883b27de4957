// Package probe dials the node's own listener, so that /why can report that it is lost.
package probe

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

const dialEvery = 5 * time.Second

// A Listener watches whether this node's address accepts connections.
type Listener struct {
	env     *node.Env
	cancel  context.CancelFunc
	running sync.WaitGroup
	lost    atomic.Pointer[time.Time] // since when the address refuses; nil while it does not
}

// Start returns a watch that dials only if it is enabled. isolation is the time limit of one attempt.
func Start(env *node.Env, isolation time.Duration, enabled bool) *Listener {
	ctx, cancel := context.WithCancel(context.Background())
	l := &Listener{env: env, cancel: cancel}
	if enabled {
		l.running.Go(func() { l.watch(ctx, isolation) })
	}
	return l
}

// Close stops the watch and waits for it.
func (l *Listener) Close() {
	l.cancel()
	l.running.Wait()
}

// watch reports a refusal only after an attempt has succeeded. Behind some routers, a node never
// reaches itself by the address that it advertises.
func (l *Listener) watch(ctx context.Context, timeout time.Duration) {
	reached := false
	for ok := true; ok; ok = wake.Sleep(ctx, dialEvery) {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := l.env.Endpoint.Probe(attempt, l.env.Self)
		cancel()
		reached = reached || err == nil
		if reached && errors.Is(err, peerlink.ErrGone) {
			l.lost.CompareAndSwap(nil, new(time.Now()))
		} else {
			l.lost.Store(nil)
		}
	}
}

// Waits reports that this node's address refuses connections.
func (l *Listener) Waits() []member.Wait {
	since := l.lost.Load()
	if since == nil {
		return nil
	}
	return []member.Wait{{
		What: member.WaitListener, Since: *since,
		Why: "this node's address refuses new connections; it continues while its existing links work",
		Act: "check firewalls and proxies, or restart the node: new members cannot connect to it",
	}}
}
