package index

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/store"
)

const (
	waitKind troupe.WaitKind = "index"

	firstPoll   = 20 * time.Millisecond // it doubles while an index is not ready
	longestPoll = 2 * time.Second
	readyPoll   = 30 * time.Second
	reportAfter = time.Second
)

// A builder follows the record of one index on one node, and builds the index when that is this node's turn.
type builder struct {
	of      *Definition
	catalog catalog
	members *members
	pass    pass
	log     *slog.Logger

	woken  signal // by a reader that has not found the index ready
	moved  signal // by a change of the members, or by an operator
	latest atomic.Pointer[observation]
}

// An observation is the result of reading the record.
type observation struct {
	progress
	ready    bool
	err      error
	outdated chan struct{} // closed when there is a later one
}

// A signal has the capacity 1.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

func (b *builder) run(ctx context.Context) {
	for delay, rest := firstPoll, time.Second; ctx.Err() == nil; {
		wrote, err := b.step(ctx)
		if err != nil && !errors.Is(err, store.ErrConflict) {
			failed := *b.latest.Load()
			failed.err = err
			b.publish(failed)
		}
		switch seen := b.latest.Load(); {
		case err == nil && wrote && seen.Phase != phaseFailures:
			delay = firstPoll
		case err == nil && seen.ready:
			rest = b.rest(ctx, rest)
			delay = firstPoll
		default:
			select {
			case <-time.After(delay):
				delay = min(2*delay, longestPoll)
			case <-b.moved:
				delay = firstPoll
			case <-ctx.Done():
			}
		}
	}
}

// rest waits for a reason to read the record of a ready index. A sandbox has no other node that could reset it.
// It returns the next limit, which is short after a change of the members, because a new one may lack the index.
func (b *builder) rest(ctx context.Context, limit time.Duration) time.Duration {
	var poll <-chan time.Time
	if b.members.region != nil {
		poll = time.After(limit)
	}
	select {
	case <-poll:
	case <-b.woken:
	case <-b.moved:
		return time.Second
	case <-ctx.Done():
	}
	return min(limit+limit/4, readyPoll)
}

func (b *builder) publish(o observation) {
	o.outdated = make(chan struct{})
	if old := b.latest.Swap(&o); old != nil {
		close(old.outdated)
	}
}

// read returns the record, and whether the index has every change that was acknowledged before the call.
func (b *builder) read(ctx context.Context) (s stored, ready bool, err error) {
	s, err = b.catalog.get(ctx, b.of.Name)
	return s, err == nil && s.readyAs(b.of.Unique), err
}

// step reads the record, does one piece of work, and writes the record on the revision that it has read.
func (b *builder) step(ctx context.Context) (wrote bool, err error) {
	s, ready, err := b.read(ctx)
	if err != nil {
		return false, err
	}
	b.publish(observation{progress: s.progress, ready: ready})
	if !s.exists {
		s.Unique = b.of.Unique
	}
	asUnique, declared := s.Declarers[b.members.self.String()]
	switch {
	case !declared || asUnique != b.of.Unique:
		s.Declarers = b.members.withDeclarer(s.Declarers, b.of.Unique)
	case ready || s.Phase == phaseDropping || !b.members.mayBuild(s.Builder):
		return false, nil
	default:
		return b.build(ctx, s)
	}
	return true, b.catalog.put(ctx, s)
}

// build checks the members after the record was read. A host without the index that this check misses has yet
// to reset the record, which undoes or fails the write.
func (b *builder) build(ctx context.Context, s stored) (wrote bool, err error) {
	before, self := s.record, b.members.self.String()
	switch blocker := b.members.blocker(ctx, s.Declarers, b.of.Unique); {
	case blocker != s.Blocked || s.Builder != self:
		s.Blocked, s.Builder = blocker, self
	case blocker != "":
	case s.Unique != b.of.Unique:
		s.Unique = b.of.Unique
		s.reset()
	default:
		s.progress, err = b.pass.advance(ctx, s.progress)
	}
	if err != nil || reflect.DeepEqual(before, s.record) {
		return false, err
	}
	err = b.catalog.put(ctx, s)
	if err == nil && s.readyAs(b.of.Unique) && s.Done > 0 {
		b.log.Info("index is ready", slog.String("type", b.of.Type), slog.String("index", b.of.Name), slog.Int64("entities", s.Done))
	}
	return true, err
}

// await returns once the index is ready. Waiting callers share the builder's reads.
func (b *builder) await(ctx context.Context) error {
	for {
		seen := b.latest.Load()
		_, ready, _ := b.read(ctx) // the builder meets the same error, and reports it
		if ready {
			return nil
		}
		b.woken.send()
		for waiting := true; waiting; waiting = !seen.ready || seen.err != nil {
			select {
			case <-seen.outdated:
				seen = b.latest.Load()
			case <-ctx.Done():
				return fmt.Errorf("%s: %w", seen.describe(), ctx.Err())
			}
		}
	}
}

func (o *observation) describe() string {
	switch {
	case o.err != nil:
		return "it waits for the store (" + printable.Text(o.err.Error()) + ")"
	case o.ready:
		return "it waits for the store"
	}
	return "it is being built (" + o.progress.describe() + ")"
}

func (b *builder) waits() []troupe.Wait {
	o := b.latest.Load()
	if o.ready || time.Since(o.Since) < reportAfter {
		return nil
	}
	w := troupe.Wait{What: waitKind, Since: o.Since, Why: fmt.Sprintf("%v cannot be read: %s", b.of, o.describe())}
	switch {
	case o.Phase == phaseDropping:
		w.Act = fmt.Sprintf(`repeat "troupe indexes drop %s %s"; the index is then built again`, b.of.Type, b.of.Name)
	case o.Blocked != "":
		w.Act = "finish the deployment"
	case len(o.Failures) > 0:
		w.Act = `change or delete these entities, and the build goes on; "troupe indexes" lists more`
	}
	return []troupe.Wait{w}
}
