package work

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// Paused reports whether a limit for which work waits is known to be paused for a key.
func (p *Permits) Paused(n Need) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.gates[n.Limit]
	return g != nil && max(g.policy.Overrides.All.PausedAt, g.policy.Overrides.Keys[n.Key].PausedAt) != 0
}

// Acquire waits for a permit for a part of an attempt, which keeps its slot meanwhile. Its only
// error is that of ctx.
func (p *Permits) Acquire(ctx context.Context, w Want) (release func(), err error) {
	id := rand.Text() // not that of its entity, whose run withdraws the tickets that it does not know
	changed := p.Open(Run{ID: id, NoSlot: true})
	defer p.Close(id)
	defer p.Drop(id)
	for ctx.Err() == nil {
		standing := p.Ask(id, w)
		release = p.Take(id, w.Name)
		if release != nil {
			return release, nil
		}
		if standing == Queued {
			wake.Await(ctx, changed)
		} else {
			wake.SleepUnless(ctx, changed, time.Second)
		}
	}
	return nil, ctx.Err()
}
