package persist

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/batch"
	"github.com/troupe-go/troupe/internal/drops"
	"github.com/troupe-go/troupe/store"
)

// A writer commits the writes of some shards, one batch at a time. It repeats a batch until the
// outcome is known or the node ends.
type writer struct {
	backend  *backend
	name     string
	number   int64
	queue    batch.Queue[*commit]
	warnings *drops.Log
	orphans  atomic.Int64 // writes in flight whose entity has stopped waiting
}

type commit struct {
	write store.Write
	err   error
}

// errWithdrawn means that the entity stopped before its write was sent.
var errWithdrawn = errors.New("persist: stopped before the commit")

func newWriter(b *backend) *writer {
	w := &writer{backend: b, name: rand.Text(), warnings: drops.NewLog(b.log)}
	w.queue.Run = w.run
	return w
}

// commit waits until a write is durable or refused, or ctx ends.
func (w *writer) commit(ctx context.Context, write store.Write, bytes int) error {
	c := &commit{write: write}
	ticket := w.queue.Add(c, bytes)
	if await(ctx, ticket.Done()) == nil {
		return c.err
	}
	if w.queue.Cancel(ticket) {
		return errWithdrawn
	}
	w.orphans.Add(1)
	go func() {
		<-ticket.Done()
		w.orphans.Add(-1)
	}()
	return fmt.Errorf("%w: the entity stopped during a commit", store.ErrUnknown)
}

// settled returns an error while a recovery could miss a write of an earlier incarnation.
func (w *writer) settled() error {
	if w.orphans.Load() > 0 {
		return fmt.Errorf("%w: an earlier commit is still in flight", store.ErrUnknown)
	}
	return nil
}

func (w *writer) run(commits []*commit) {
	for resend := false; len(commits) > 0; resend = true {
		err := w.send(commits)
		if resend && errors.Is(err, errWithdrawn) { // the store may have applied part of the first batch
			err = fmt.Errorf("%w: the node stopped during a commit", store.ErrUnknown)
		}
		refused, _ := errors.AsType[store.Refusals](err)
		var rest []*commit
		for i, c := range commits {
			if len(refused) == 0 {
				c.err = err
			} else if c.err = refused[i]; c.err == nil {
				rest = append(rest, c)
			}
		}
		commits = rest
	}
}

func (w *writer) send(commits []*commit) error {
	if w.backend.ctx.Err() != nil {
		return errWithdrawn
	}
	w.number++
	began := time.Now()
	b := store.Batch{Writer: w.name, Number: w.number, Writes: make([]store.Write, len(commits))}
	for i, c := range commits {
		b.Writes[i] = c.write
	}
	err := w.backend.retry(func(ctx context.Context) error { return w.backend.db.Commit(ctx, b) }, func(err error) bool {
		w.warnings.Warn("journal commit failed; retrying", "commit", slog.Int("entities", len(commits)), slog.Any("error", err))
		return true
	})
	if err == nil {
		w.backend.observed.Meter(w.backend.ring.Type).Commit.Add(time.Since(began))
		w.backend.watchers.committed(b.Writes)
	}
	return err
}
