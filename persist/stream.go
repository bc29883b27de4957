package persist

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store"
)

// A stream is one entity's data in the store.
type stream struct {
	*backend
	owner  store.Owner
	entity string // see store.EntityKey
	pruned int64  // events up to here are known to be deleted
}

const (
	pruneStep = 5000 // events deleted by one write, so that none outlasts the statement timeout
	rowCost   = 100  // bytes that a row counts for in a batch, besides its data
)

func (s *stream) commit(ctx context.Context, w store.Write, bytes int) error {
	if w.Empty() {
		return nil
	}
	target := w.Prune
	w.Prune = min(target, s.pruned+pruneStep)
	if err := s.write(ctx, w, bytes); err != nil || w.Prune == target {
		return err
	}
	head := w.Snapshot.Seq
	if n := len(w.Events); n > 0 {
		head = max(head, w.Events[n-1].Seq)
	}
	if err := s.prune(ctx, head, w.Snapshot, target); err != nil {
		// Not wrapped: it must not pass for a refusal of the write, which was applied.
		return fmt.Errorf("%w: delete old events: %s", store.ErrUnknown, err.Error())
	}
	return nil
}

func (s *stream) write(ctx context.Context, w store.Write, bytes int) error {
	w.Tenure, w.Entity = s.owner.Owned(), s.entity
	err := s.writerOf(s.owner).commit(ctx, w, bytes+rowCost*int(max(0, w.Prune-s.pruned)))
	if err != nil {
		return s.owner.Check(err)
	}
	s.pruned = max(s.pruned, w.Prune)
	return nil
}

// prune deletes the events up to target in steps. snapshot is the stored one.
func (s *stream) prune(ctx context.Context, head int64, snapshot *store.Snapshot, target int64) error {
	oldest, err := s.histories.start(store.Query{Entity: s.entity, Limit: 1})(ctx)
	if err != nil || len(oldest.Events) == 0 {
		return err
	}
	for s.pruned = oldest.Events[0].Seq - 1; err == nil && s.pruned < target; {
		if err = ctx.Err(); err == nil {
			err = s.write(ctx, store.Write{After: head, Snapshot: snapshot, Prune: min(target, s.pruned+pruneStep)}, len(snapshot.Data))
		}
	}
	return err
}
