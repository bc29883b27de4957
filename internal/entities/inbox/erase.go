package inbox

import (
	"context"
	"errors"

	"github.com/troupe-go/troupe/store"
)

// EraseDeadLetters deletes the dead letters of one entity.
func (s *Service) EraseDeadLetters(ctx context.Context, typ, entity string) error {
	if db, ok := s.db.(store.DeadLetterEraser); ok {
		err := db.EraseDeadLetters(ctx, store.Ring{Cluster: s.cluster, Type: typ}, entity)
		if !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	return s.eraseByListing(ctx, typ, entity)
}

// eraseByListing reads all dead letters of the cluster, if the type has any.
func (s *Service) eraseByListing(ctx context.Context, typ, entity string) error {
	counts, err := s.db.CountDeadLetters(ctx, s.cluster)
	if err != nil || counts[typ] == 0 {
		return err
	}
	for after := int64(0); ; {
		page, err := s.db.DeadLetters(ctx, s.cluster, after, store.MaxPage)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, dead := range page {
			after = dead.ID
			if dead.Type != typ || dead.Entity != entity {
				continue
			}
			if _, err := s.db.RemoveDeadLetter(ctx, s.cluster, dead.ID, false, now()); err != nil {
				return err
			}
		}
	}
}
