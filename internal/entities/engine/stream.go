package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A stream is one entity's data in the store.
type stream struct {
	*Journal
	actor      Actor
	owner      driver.Owner
	entity     string // see store.EntityKey
	pruned     int64  // events up to here are known to be deleted
	generation uint32 // in which the entity was loaded; see rewinds
	purgeable  bool   // the last stored change is a deletion
	hasOrphan  bool   // a cleanup or a snapshot that nobody waits for may be in flight; see awaitOrphan

	// These belong to the Entity, which would be larger with them.
	phase  phase
	undone bool // see Entity.TakeUndone
}

const (
	blindPrune = 16  // events that a write may delete whatever their size
	rowCost    = 100 // bytes that a row counts for in a batch, besides its data
)

// prepare precedes a recovery. Afterwards only this incarnation can change the entity.
func (s *stream) prepare(ctx context.Context) error {
	s.generation = s.rewinds.generation.Load()
	return cmp.Or(s.claim(ctx, s.owner, s.generation), s.commits.settled(s.entity))
}

// outdated returns an error if the state in memory may include commits that the store has lost.
func (s *stream) outdated() error {
	if s.generation != s.rewinds.generation.Load() {
		return errReload
	}
	return nil
}

// send starts a commit. Its waiter must pass the outcome to conclude.
func (s *stream) send(c *commit) {
	if s.hasOrphan {
		go s.sendAfterOrphan(c)
		return
	}
	c.write.Ownership, c.write.Entity, c.generation = s.owner.Owned(), s.entity, s.generation
	c.of, c.followsDeletion = s.Journal, s.purgeable
	c.bytes += rowCost * int(max(0, c.write.Prune-s.pruned))
	c.bytes += rowCost * len(c.write.Revoked)
	s.commits.submit(c)
}

func (s *stream) sendAfterOrphan(c *commit) {
	if err := s.awaitOrphan(); err != nil {
		c.waiter.ended(err)
		return
	}
	s.send(c)
}

// awaitOrphan must precede every write, because an entity may have only one in flight. It fails if the entity stops
// meanwhile. Only a snapshot's single attempt can be the orphan of an entity that is not stopping. As with any write, a graceful
// stop waits for it unless the entity's commits are failing.
func (s *stream) awaitOrphan() error {
	for s.hasOrphan {
		switch {
		case s.commits.settled(s.entity) == nil:
			s.hasOrphan = false
		case s.actor.Err() != nil, s.actor.Draining() && s.commits.isSuspect(s.owner.Owned(), s.entity):
			return errWithdrawn
		default:
			time.Sleep(stopPoll)
		}
	}
	return nil
}

// conclude does all that follows a commit, whatever its strategy, before any output is released.
func (s *stream) conclude(ctx context.Context, c *commit, err error) error {
	if err != nil {
		return s.owner.Check(err)
	}
	w := &c.write
	if len(w.Revoked) > 0 {
		s.promises.noteChange(s.promiser(), w.Revoked, w.Head())
	}
	s.pruned = max(s.pruned, w.Prune)
	if w.Snapshot != nil && w.Snapshot.Origin == w.Head() {
		s.purgeable = true
	} else if w.Head() > w.After {
		s.purgeable = false
	}
	if w.Snapshot != nil && s.model.Apply != nil {
		s.unsaved.note(s, nil)
	}
	if len(w.Events) > 0 {
		s.watchers.committed(s.optional.FeedLocator, w)
	}
	if s.inbox != nil && !w.Mail.Empty() {
		s.inbox.Committed(s.ring.Type, s.actor.Name(), w.Mail)
	}
	return s.cleanUp(ctx, w, c.pruneTo)
}

// cleanUp deletes the old events that a committed write has left. It fails only if the entity stops or has lost its
// shard. The commit still succeeds then, because the next pruning includes these events.
//
// The events of a deleted entity are different: erasing them is the purpose of the command. Its caller must not hear
// of success until the next incarnation has finished that.
func (s *stream) cleanUp(ctx context.Context, w *driver.Write, target int64) error {
	err := s.prune(ctx, w.Head(), w.Snapshot, target)
	if err == nil {
		return nil
	}
	if erasing := s.pruned < w.Snapshot.Origin-1; erasing {
		// Not wrapped: it must not pass for a refusal of the write, which was applied.
		return fmt.Errorf("%w: delete old events: %s", store.ErrUnknown, err.Error())
	}
	s.hasOrphan = errors.Is(err, errOrphaned)
	s.log.Warn("old events were not deleted; a later commit deletes them", slog.String("entity", s.entity), slog.Any("error", err))
	return nil
}

// needsSteps reports whether w may delete more than one commit should.
func (s *stream) needsSteps(w *driver.Write) bool { return w.Prune > s.pruned+blindPrune }

// commit sends a write and concludes it. It leaves the deletions that do not fit one commit for afterwards.
func (s *stream) commit(ctx context.Context, c *commit) error {
	if w := &c.write; s.needsSteps(w) {
		piece := s.nextPieceOrFew(ctx, w.After, w.Prune)
		c.pruneTo, c.large, c.bytes = w.Prune, c.large || piece.end < w.Prune, c.bytes+piece.bytes
		w.Prune = piece.end
	}
	return s.conclude(ctx, c, s.await(ctx, c))
}

// resumePrune is prune for events that are probably gone, so it looks at only one first.
func (s *stream) resumePrune(ctx context.Context, head int64, snapshot *driver.Snapshot, target int64) error {
	if _, err := s.nextPiece(ctx, head, s.pruned+1); err != nil {
		return err
	}
	return s.prune(ctx, head, snapshot, target)
}

// prune deletes the events up to target in steps. snapshot is the stored one.
func (s *stream) prune(ctx context.Context, head int64, snapshot *driver.Snapshot, target int64) error {
	for s.pruned < target {
		piece := s.nextPieceOrFew(ctx, head, target)
		if s.pruned >= target {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		w := driver.Write{After: head, Snapshot: snapshot, Prune: piece.end}
		c := &commit{write: w, bytes: len(snapshot.Data) + piece.bytes, large: true}
		if err := s.conclude(ctx, c, s.await(ctx, c)); err != nil {
			return err
		}
	}
	return nil
}

// nextPieceOrFew falls back to a few events if the read fails. Unlike the read, a write waits for the database.
func (s *stream) nextPieceOrFew(ctx context.Context, head, target int64) prunePiece {
	piece, err := s.nextPiece(ctx, head, target)
	if err != nil {
		return prunePiece{end: min(s.pruned+blindPrune, target)}
	}
	return piece
}

// nextPiece reads the oldest events, because only the store knows their sizes. It advances s.pruned
// to the first of them. head is the entity's stored sequence number.
func (s *stream) nextPiece(ctx context.Context, head, target int64) (prunePiece, error) {
	if err := ctx.Err(); err != nil {
		return prunePiece{}, err
	}
	limit := int(min(target-s.pruned, driver.MaxPage))
	oldest, err := s.histories.start(driver.Query{Entity: s.entity, After: s.pruned, Limit: limit})(ctx)
	if err != nil {
		return prunePiece{}, err
	}
	s.pruned = max(s.pruned, head)
	if len(oldest.Events) > 0 {
		s.pruned = oldest.Events[0].Seq - 1
	}
	return pieceOf(oldest.Events, head, target), nil
}

// A prunePiece is what one write deletes.
type prunePiece struct {
	end   int64 // its Prune
	bytes int
}

// pieceOf limits a deletion to a page of the oldest stored events. The events after head are those of
// the write itself, whose size is limited already.
func pieceOf(page []driver.Record, head, target int64) prunePiece {
	piece := prunePiece{end: target}
	if n := len(page); n > 0 && page[n-1].Seq < min(head, target) {
		piece.end = page[n-1].Seq
	}
	for _, e := range page {
		if e.Seq <= piece.end {
			piece.bytes += len(e.Data)
		}
	}
	return piece
}

// await sends a commit, and waits for the outcome or the end of ctx.
func (s *stream) await(ctx context.Context, c *commit) error {
	outcome := make(chan error, 1)
	c.waiter = chanWaiter{ctx, outcome}
	s.send(c)
	return <-outcome
}

type chanWaiter struct {
	ctx     context.Context
	outcome chan<- error
}

func (w chanWaiter) stopped(blocked bool) bool {
	actor, ok := w.ctx.(interface{ Draining() bool })
	return w.ctx.Err() != nil || blocked && ok && actor.Draining()
}

func (w chanWaiter) ended(err error) { w.outcome <- err }
