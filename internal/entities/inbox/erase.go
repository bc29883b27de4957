package inbox

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/store"
)

// AwaitEmpty waits until an entity has no due message, not counting its reminders. It returns false if ctx ends first.
func (s *Service) AwaitEmpty(ctx context.Context, typ, entity string) bool {
	isMessage := func(m store.Message) bool { return m.Reminder == "" }
	for tries := 1; ; tries++ {
		at := now()
		pages, err := s.db.Receive(ctx, store.Ring{Cluster: s.cluster, Type: typ}, []string{entity}, at)
		sawAll := err == nil && (pages[0].Next == 0 || pages[0].Next > at)
		if sawAll && !slices.ContainsFunc(pages[0].Messages, isMessage) {
			return true
		}
		select {
		case <-time.After(backoff(tries, time.Millisecond, 100*time.Millisecond)):
		case <-ctx.Done():
			return false
		}
	}
}

// EraseDeadLetters deletes the dead letters of one entity.
func (s *Service) EraseDeadLetters(ctx context.Context, typ, entity string) error {
	if db, ok := s.db.(store.DeadLetterEraser); ok {
		err := db.EraseDeadLetters(ctx, store.Ring{Cluster: s.cluster, Type: typ}, entity)
		if !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	_, err := s.EraseLogged(ctx, typ, entity)
	return err
}

// EraseLogged is EraseDeadLetters that logs and counts each one. It reads all dead letters of the cluster, if the type has any.
func (s *Service) EraseLogged(ctx context.Context, typ, entity string) (erased int, _ error) {
	counts, err := s.db.CountDeadLetters(ctx, s.cluster)
	if err != nil || counts[typ] == 0 {
		return 0, err
	}
	return s.eraseMatching(ctx, "erasure", func(dead *store.Message) bool { return dead.Type == typ && dead.Entity == entity })
}

// eraseMatching leaves requests, which Remove refuses: they go as soon as their senders have been answered.
func (s *Service) eraseMatching(ctx context.Context, reason string, matches func(*store.Message) bool) (erased int, _ error) {
	for after := int64(0); ; {
		page, err := s.db.DeadLetters(ctx, s.cluster, after, store.MaxPage)
		if err != nil || len(page) == 0 {
			return erased, err
		}
		for _, dead := range page {
			after = dead.ID
			if !matches(&dead) {
				continue
			}
			switch err := s.Remove(ctx, dead.ID, false); {
			case err == nil:
				erased++
				s.observed.Meter(dead.Type).ErasedLetters.Add(1)
				s.node.Log().Info("a dead letter was erased", slog.String("type", dead.Type), slog.String("entity", printable.ID(dead.Entity)),
					slog.Int64("id", dead.ID), slog.String("method", s.Name(&dead)), slog.String("reason", reason))
			case !errors.Is(err, ErrNoDeadLetter):
				return erased, err
			}
		}
	}
}

const retentionEvery = 10 * time.Minute

// A retention says how long the dead letters of each type are kept.
type retention struct {
	start  sync.Once
	byType sync.Map // name to time.Duration
}

// of returns 0 if they are kept for good.
func (r *retention) of(typ string) time.Duration {
	stored, _ := r.byType.Load(typ)
	keep, _ := stored.(time.Duration)
	return keep
}

// expired counts from a message's due time if it was given up without a retention.
func (r *retention) expired(dead *store.Message) bool {
	keep := r.of(dead.Type)
	return keep > 0 && now()-max(noteOf(dead).buried, dueSince(dead)) >= keep.Microseconds()
}

// KeepDeadLetters sets a type's retention, or with nil none.
func (s *Service) KeepDeadLetters(typ string, keep *time.Duration) {
	if keep == nil {
		s.retention.byType.Delete(typ)
		return
	}
	s.retention.byType.Store(typ, *keep)
	s.retention.start.Do(func() { go s.expireDeadLetters() })
}

func (s *Service) expireDeadLetters() {
	for pause := time.Minute; s.sleep(pause); pause = retentionEvery { // soon at first, since a node may be short-lived
		ctx, cancel := context.WithTimeout(s.ctx, retentionEvery)
		_, err := s.eraseMatching(ctx, "retention", s.retention.expired)
		cancel()
		if err != nil && s.ctx.Err() == nil {
			s.warnings.Warn("inbox request failed; retrying", "expire dead letters", slog.Any("error", err))
		}
	}
}
