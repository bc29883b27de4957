package entity

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/store"
)

// An orphanSearch finds the tasks that an entity had started before it was deleted. A deletion removes
// the entity's record of them, so the search reads the stored tasks of each kind that the node has joined.
type orphanSearch struct {
	of       *repairer
	id       string
	deadline time.Time

	found      []string
	incomplete bool
}

func (s *orphanSearch) run(ctx context.Context) error {
	histories, err := s.load(ctx, s.of.ring, []string{s.id})
	if err != nil {
		return err
	}
	mayBePurged := s.of.purges && histories[0].Head == 0
	if histories[0].Snapshot.Origin == 0 && !mayBePurged {
		return nil
	}
	for name, typ := range console.WithPrefix(s.of.component, taskPrefix) {
		if typ.Repairer == nil {
			continue
		}
		err := s.searchKind(ctx, store.Ring{Cluster: s.of.ring.Cluster, Type: name}, typ.Repairer)
		if err != nil && !errors.Is(err, store.ErrNoListing) {
			return err
		}
	}
	return nil
}

func (s *orphanSearch) searchKind(ctx context.Context, kind store.Ring, states console.Repairer) error {
	for after := ""; time.Now().Before(s.deadline); {
		ids, next, err := store.ListIDs(ctx, s.of.db, kind, after, store.MaxPage)
		if err == nil {
			err = s.addOwn(ctx, kind, states, ids)
		}
		if err != nil || next == "" {
			return err
		}
		after = next
	}
	s.incomplete = true
	return nil
}

// addOwn adds those of some tasks that the entity has started.
func (s *orphanSearch) addOwn(ctx context.Context, kind store.Ring, states console.Repairer, ids []string) error {
	const atOnce = 100 // each task comes with its argument
	for batch := range slices.Chunk(ids, atOnce) {
		tasks, err := s.load(ctx, kind, batch)
		if err != nil {
			return err
		}
		for i, stored := range tasks {
			state, _ := states.StateOf(stored.Snapshot.Record) // a task that has ended or is unreadable cannot run
			task, _ := state.(*taskState)
			isOwn := task != nil && task.Request.Type == s.of.ring.Type && string(task.Request.Entity) == s.id
			if isOwn {
				s.found = append(s.found, batch[i])
			}
		}
	}
	return nil
}

func (s *orphanSearch) load(ctx context.Context, ring store.Ring, ids []string) ([]store.History, error) {
	queries := make([]store.Query, len(ids))
	for i, id := range ids {
		queries[i] = store.Query{Entity: store.EntityKey(id), Limit: 1, Snapshot: true}
	}
	return s.of.db.(store.Journal).Load(ctx, ring, queries)
}
