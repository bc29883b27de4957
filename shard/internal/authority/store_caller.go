package authority

import (
	"context"
	"sync"
	"time"
)

// A storeCaller runs a core's store requests off the loop, one at a time.
type storeCaller struct {
	limit       time.Duration // of each request
	completions chan Completion

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup // of the request in hand
}

// A Completion is a step that the loop must run with a store result.
type Completion func(now time.Time) Output

func newStoreCaller(limit time.Duration) *storeCaller {
	d := &storeCaller{limit: limit, completions: make(chan Completion)}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// do begins a request.
func (d *storeCaller) do(request func(context.Context) Completion) { d.doWithin(d.limit, request) }

func (d *storeCaller) doWithin(limit time.Duration, request func(context.Context) Completion) {
	d.work.Go(func() {
		ctx, cancel := context.WithTimeout(d.ctx, limit)
		defer cancel()
		d.complete(request(ctx))
	})
}

// complete waits until the loop takes the step, or d is closed.
func (d *storeCaller) complete(r Completion) {
	select {
	case d.completions <- r:
	case <-d.ctx.Done():
	}
}

// close ends the request in hand and waits for it.
func (d *storeCaller) close() {
	d.cancel()
	d.work.Wait()
}
