package store

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/store/driver"
)

func (j memoryJournal) entities(r driver.TypeID, after string, limit int) (page []driver.Listed) {
	for id, s := range j.streams {
		if id.ring == r && id.entity > after && s.head > 0 {
			page = append(page, driver.Listed{Key: id.entity, Deleted: s.head == s.snapshot.Origin})
		}
	}
	sorting.Func(page, func(a, b driver.Listed) int { return cmp.Compare(a.Key, b.Key) })
	return page[:min(limit, len(page))]
}

// Entities implements [driver.Journal].
func (m *Memory) Entities(ctx context.Context, r driver.TypeID, after string, limit int) ([]driver.Listed, error) {
	if err := cmp.Or(driver.CheckEntities(r, after, limit), ended(ctx)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.journal.entities(r, after, limit), nil
}

// Purge implements [driver.Journal].
func (m *Memory) Purge(ctx context.Context, r driver.TypeID, after string, limit int, now time.Time) (next string, purged int, err error) {
	if err := cmp.Or(driver.CheckEntities(r, after, limit), ended(ctx)); err != nil {
		return "", 0, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	j, gone := m.journal, map[string]bool{}
	page := j.entities(r, after, limit)
	for _, e := range page {
		if s := j.stream(r, e.Key); e.Deleted && s.purgeable(now) {
			j.floors[r], gone[e.Key] = max(j.floors[r], s.head), true
			delete(j.streams, streamID{r, e.Key})
		}
	}
	for shard, log := range j.logs {
		if typeOf(shard) == r && len(gone) > 0 {
			j.logs[shard] = j.prune(log, shard, func(e driver.ShardEvent) bool { return gone[e.Entity] })
		}
	}
	if len(page) == limit {
		next = page[limit-1].Key
	}
	return next, len(gone), nil
}

func (s *stream) purgeable(now time.Time) bool {
	replies := len(s.results)
	if _, ok := s.results[driver.IDResult]; ok {
		replies--
	}
	return replies == 0 && len(s.events) <= driver.MaxPurgedEvents && bytes.Compare(s.snapshot.Data, driver.PurgeTime(now)) <= 0
}
