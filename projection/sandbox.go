package projection

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// In is [Join] for a Sandbox. One worker handles the events in the background. A second call with
// the same name stands for a deployment: its source and handler continue from the same offset.
//
// [Projection.CatchUp] returns the handler's error once it has failed ten times in a row, so that
// a test fails instead of hanging. [Projection.Status] waits for a running handler, and has no Lag
// or MissedPruned.
func In(s *entity.Sandbox, source Source, c Config) (*Projection, error) {
	n := entityhook.NodeOf(s)
	c = c.withDefaults()
	feed, err := feedOf(source)
	if err := cmp.Or(err, c.check()); err != nil {
		return nil, fmt.Errorf("join projection %.100q: %w", c.Name, err)
	}
	p := &Projection{config: c, id: driver.ProjectionID{Cluster: n.Name(), Name: c.Name}, db: n.Store(), feed: feed}
	registered := driver.Projection{ProjectionID: p.id, Type: feed.Ring().Type, Workers: c.Workers}
	if err := p.db.RegisterProjection(context.Background(), registered); err != nil {
		return nil, fmt.Errorf("join projection %q: to change the source or Workers, use a new name: %w", c.Name, err)
	}
	created := &sandboxWorker{lock: make(chan struct{}, 1), changed: make(chan struct{}, 1), log: n.Log(), components: s.Component, of: p}
	created.status = Status{Projection: registered, Mode: driver.ProjectionRunning, Generation: 1}
	if c.StartAtEnd {
		now, err := created.read(context.Background())
		if err != nil {
			return nil, err
		}
		created.status.Position = now.Head
	}
	w := s.Component(sandboxKey(c.Name), func() any { return created }).(*sandboxWorker)
	if w == created {
		go w.run(n.Done())
	}
	p.sandbox = w
	feed.Watch(func([]string) { wake.Signal(w.changed) })
	return p, w.change(context.Background(), func() { w.of = p })
}

type sandboxKey string

// inTransactions gives each call of an [ExactlyOnce] handler's functions a transaction.
func inTransactions(db *sql.DB, handle func(context.Context, *sql.Tx, []Event) error, reset func(context.Context, *sql.Tx) error) funcSink {
	s := &sqlSink{db: db}
	return funcSink{
		handle: func(ctx context.Context, events []Event) error {
			return s.transact(ctx, func(tx *sql.Tx) error { return handle(ctx, tx, events) })
		},
		onReset: func(ctx context.Context) error {
			return s.transact(ctx, func(tx *sql.Tx) error { return reset(ctx, tx) })
		},
	}
}

// A sandboxWorker runs a projection in a Sandbox, which has one shard and never crashes. Its offset
// can therefore stay in memory, and the store retains all pruned events for it. It sets no timer
// while it is idle, so a test can sleep through months of virtual time.
type sandboxWorker struct {
	changed    chan struct{}
	log        *slog.Logger
	components work.Components

	// lock guards the fields below, and is held while the handler runs. It is a channel because
	// virtual time stands still while a goroutine waits for a mutex.
	lock   chan struct{}
	of     *Projection // the latest deployment
	status Status
	next   []driver.ShardEvent // the events of the latest attempt
}

func (w *sandboxWorker) locked(ctx context.Context, f func() error) error {
	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// change calls f between two batches, and wakes the worker.
func (w *sandboxWorker) change(ctx context.Context, f func()) error {
	defer wake.Signal(w.changed)
	return w.locked(ctx, func() error { f(); return nil })
}

func (w *sandboxWorker) run(closed <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-closed; cancel() }()
	var backoff time.Duration
	for ctx.Err() == nil {
		err := w.locked(ctx, func() error { return w.step(ctx) })
		if pause, throttled := pauseOf(err); throttled {
			wake.Sleep(ctx, pause)
			continue
		}
		if err != nil {
			backoff = nextBackoff(backoff)
			wake.SleepUnless(ctx, w.changed, backoff)
			continue
		}
		backoff = 0
		select {
		case <-w.changed:
		case <-ctx.Done():
		}
	}
}

// step makes one attempt, and records its failure. The caller holds the lock.
func (w *sandboxWorker) step(ctx context.Context) error {
	if w.status.Mode != driver.ProjectionRunning {
		return nil
	}
	ctx, cancel := context.WithTimeout(work.WithComponents(ctx, w.components), w.of.config.Timeout)
	defer cancel()
	err := guard(func() error { return w.attempt(ctx) })
	if _, throttled := pauseOf(err); throttled {
		return err
	}
	if err == nil {
		w.status.Failure = ""
		return nil
	}
	if len(w.next) == 1 {
		err = fmt.Errorf("event %d of %.80q: %w", w.next[0].Seq, w.next[0].Entity, err)
	}
	if w.status.Failure != err.Error() {
		w.log.Warn("projection handler failed; retrying", slog.String("projection", w.status.Name), slog.Any("error", err))
	}
	w.status.Failure = err.Error()
	return err
}

// attempt completes a pending reset, and handles one batch.
func (w *sandboxWorker) attempt(ctx context.Context) error {
	handler := w.of.config.Handler.direct
	w.next = nil
	if w.status.Resetting {
		if err := handler.onReset(ctx); err != nil {
			return fmt.Errorf("reset: %w", err)
		}
		w.status.Resetting = false
	}
	limit := driver.MaxPage
	if w.status.Failure != "" { // single events get past the healthy ones, up to the one that fails
		limit = 1
	}
	pages, err := w.of.db.ReadEvents(ctx, w.of.feed.Ring(), []driver.Offset{{Shard: "0", Position: w.status.Position}}, limit)
	if err != nil || len(pages[0]) == 0 {
		return err
	}
	w.next = pages[0]
	events := make([]Event, len(w.next))
	for i, stored := range w.next {
		events[i], err = decode(w.of.feed, stored)
		if err != nil {
			return err
		}
	}
	if err := handler.handle(ctx, events); err != nil {
		return err
	}
	w.status.Position = w.next[len(w.next)-1].Position
	wake.Signal(w.changed) // more events may follow
	return nil
}

func (w *sandboxWorker) read(ctx context.Context) (s Status, err error) {
	err = w.locked(ctx, func() error {
		offsets, err := w.of.db.Offsets(ctx, w.of.id)
		s = w.status
		for _, o := range offsets {
			s.Head += o.Head
		}
		return err
	})
	return s, err
}

// catchUp makes the attempts itself, so that a test in real time does not wait for the backoff.
func (w *sandboxWorker) catchUp(ctx context.Context) error {
	const maxFailures = 10
	s, err := w.read(ctx)
	head, failures := s.Head, 0
	for err == nil && (s.Resetting || s.Position < head) {
		if s.Mode != driver.ProjectionRunning {
			wake.Sleep(ctx, 100*time.Millisecond)
		}
		failure := w.locked(ctx, func() error { return w.step(ctx) })
		failures++
		if failure == nil {
			failures = 0
		} else if failures == maxFailures {
			return fmt.Errorf("projection %s: %w", s.Name, failure)
		}
		if pause, throttled := pauseOf(failure); throttled {
			wake.Sleep(ctx, pause)
		}
		s, err = w.read(ctx)
	}
	return err
}

func (w *sandboxWorker) rewind() {
	w.status.Generation++
	w.status.Position, w.status.Resetting, w.status.Failure = 0, true, ""
}

func (w *sandboxWorker) skip(ctx context.Context, id string, seq int64) error {
	defer wake.Signal(w.changed)
	return w.locked(ctx, func() error {
		retrying := w.status.Mode == driver.ProjectionRunning && w.status.Failure != "" && len(w.next) > 0
		if !retrying || w.next[0].Entity != store.EntityKey(id) || w.next[0].Seq != seq {
			return fmt.Errorf("%w: %s is not retrying event %d of %.80q", ErrNotFound, w.status.Name, seq, id)
		}
		w.status.Position, w.status.Failure = w.next[0].Position, ""
		return nil
	})
}
