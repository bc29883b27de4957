package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/work"
)

const (
	firstRestartDelay = 100 * time.Millisecond
	maxRestartDelay   = 30 * time.Second
	// recoveredAfter is how long a restarted function must run until its failures are forgotten.
	recoveredAfter = 30 * time.Second

	waitBackground troupe.WaitKind = "background work"
)

// Go runs f in the background on this node, as for the consumer of a broker. Unlike a goroutine of
// the start function, f begins only after the build has been admitted, and never during a [Check].
// After the start, and with [Embed], it begins at once. During a shutdown it does not begin.
//
// The context carries the node, and ends when shutdown begins. The node waits for f before it leaves
// the cluster, for as long as it waits for requests.
//
// If f returns an error or panics, that is logged and shown in /why under name, and f runs again after
// a delay that doubles from 100 ms to 30 s. If it returns nil, it has finished.
func (n *Node) Go(name string, f func(context.Context) error) {
	if name == "" || f == nil {
		panic("app: Go needs a name and a function")
	}
	n.background.add(&job{name: name, run: f})
}

// background owns the functions of [Node.Go].
type background struct {
	running sync.WaitGroup

	mu   sync.Mutex
	ctx  context.Context // nil until the build is admitted
	log  *slog.Logger
	jobs []*job // that have not finished
}

// A job is one function of [Node.Go]. The mutex of its background guards the fields of its failure.
type job struct {
	name string
	run  func(context.Context) error

	failure      error
	failingSince time.Time
	recoversAt   time.Time // if the function does not fail again
}

func (b *background) add(j *job) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ctx != nil && b.ctx.Err() != nil {
		return
	}
	b.jobs = append(b.jobs, j)
	if b.ctx != nil {
		b.launch(j)
	}
}

// start runs the functions until ctx ends.
func (b *background) start(ctx context.Context, n *troupe.Node) {
	observe.Of(n).Reporters.Add(b.waits)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ctx, b.log = work.WithComponents(ctx, n.Component), n.Log()
	for _, j := range b.jobs {
		b.launch(j)
	}
}

// launch needs the mutex.
func (b *background) launch(j *job) {
	b.running.Go(func() {
		defer func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.jobs = slices.DeleteFunc(b.jobs, func(other *job) bool { return other == j })
		}()
		b.supervise(j)
	})
}

func (b *background) supervise(j *job) {
	for failures := 0; b.ctx.Err() == nil; failures++ {
		began := time.Now()
		err := j.attempt(b.ctx)
		if b.ctx.Err() != nil && err != nil && !errors.Is(err, context.Canceled) {
			b.log.Warn("background work has failed during the shutdown", "work", j.name, "error", err)
		}
		if err == nil || b.ctx.Err() != nil {
			return
		}
		if time.Since(began) >= recoveredAfter {
			failures = 0
		}
		delay := timing.Backoff(failures, firstRestartDelay, maxRestartDelay)
		b.mu.Lock()
		if failures == 0 {
			j.failingSince = time.Now()
		}
		j.failure, j.recoversAt = err, time.Now().Add(delay+recoveredAfter)
		b.mu.Unlock()
		attributes := []any{"work", j.name, "delay", delay, "error", err}
		if p, ok := errors.AsType[*work.Panic](err); ok {
			attributes = append(attributes, "stack", string(p.Stack))
		}
		b.log.Warn("background work has failed, and will be restarted", attributes...)
		wake.Sleep(b.ctx, delay)
	}
}

// attempt gives each run a context of its own, so that the goroutines of a failed run end with it.
func (j *job) attempt(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() {
		if p := recover(); p != nil {
			err = &work.Panic{Value: p, Stack: debug.Stack()}
		}
	}()
	return j.run(ctx)
}

func (b *background) waits() (waits []troupe.Wait) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, j := range b.jobs {
		switch {
		case b.ctx == nil:
		case b.ctx.Err() != nil:
			waits = append(waits, troupe.Wait{What: waitBackground, Why: fmt.Sprintf("the shutdown waits for %q to return", j.name)})
		case time.Now().Before(j.recoversAt):
			waits = append(waits, troupe.Wait{
				What: waitBackground, Since: j.failingSince, Why: fmt.Sprintf("%q is restarted after a failure: %v", j.name, j.failure),
				Act: fmt.Sprintf("remove the cause; this entry ends when the function has run for %v", recoveredAfter),
			})
		}
	}
	return waits
}

// await waits for the functions to return. Their context must have ended.
func (b *background) await(limit time.Duration) {
	done := make(chan struct{})
	b.mu.Lock() // an add that has seen the context alive completes first
	go func() {
		b.running.Wait()
		close(done)
	}()
	b.mu.Unlock()
	select {
	case <-done:
	case <-time.After(limit):
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, j := range b.jobs {
			b.log.Warn("background work did not return in time; make it return when its context ends", "work", j.name, "limit", limit)
		}
	}
}
