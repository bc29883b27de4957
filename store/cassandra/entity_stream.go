package cassandra

import (
	"context"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// A stream is one entity's journal. Everything that must be atomic happens in its partition; the
// archive only receives copies of committed rows.
type stream struct{ partition }

func (s stream) archive() archive { return archive{s.partition} }

// sweep finishes a deletion in the archive, which a crash may have interrupted.
func (s stream) sweep(ctx context.Context, v *cql.Versioned[entityHeader]) error {
	if err := s.archive().deleteEvents(ctx, v.Header.Sweep[0], v.Header.Sweep[1]); err != nil {
		return err
	}
	v.Header.Sweep = [2]int64{}
	return nil
}

// An eventPage is consecutive events of one entity.
type eventPage struct {
	records []driver.Record
	times   []int64 // of their commits, in Unix microseconds; 0 where that is unknown
}

func (s stream) load(ctx context.Context, q driver.Query) (driver.History, error) {
	found, _, err := s.loadWithTimes(ctx, q)
	return found, err
}

// loadWithTimes starts over if a concurrent write has moved or replaced what it read.
func (s stream) loadWithTimes(ctx context.Context, q driver.Query) (_ driver.History, times []int64, _ error) {
	for {
		v, err := s.claim(ctx, q.Epoch)
		h := v.Header
		if err != nil || h.head() == 0 {
			return driver.History{}, nil, err
		}
		found := driver.History{Head: h.head()}
		if q.Snapshot && h.Snapshot > 0 {
			r, _, err := cql.First(ctx, s.Rows(`part = 'snapshot'`))
			if err != nil {
				return found, nil, err
			}
			r.Seq = h.Snapshot
			found.Snapshot = driver.Snapshot{Record: r.Record, Origin: h.Origin}
		}
		page, err := s.events(ctx, &h, max(q.After, found.Snapshot.Seq, h.Pruned), q.Limit)
		if err != nil {
			return found, nil, err
		}
		found.Events = page.records
		var now entityHeader
		if _, err = s.Read(ctx, &now); err != nil || now.Archived == h.Archived && now.Pruned == h.Pruned && now.Snapshot == h.Snapshot {
			return found, page.times, err
		}
	}
}

func (s stream) events(ctx context.Context, h *entityHeader, after int64, limit int) (page eventPage, err error) {
	const between = `key = '' AND seq > ? AND seq <= ? LIMIT ?`
	for size, room := 0, true; after < h.Last && room && err == nil; {
		end, isArchived := h.Last, after < h.Archived
		q := s.Rows(`part = 'event' AND `+between, after, end, limit-len(page.records))
		if isArchived {
			bucket := eventBucket(after + 1)
			end = min(h.Archived, (bucket+1)*bucketEvents)
			q = s.archive().rows(eventPart, bucket, between, after, end, limit-len(page.records))
		}
		err = cql.Scan(ctx, q.PageSize(cql.PageSize(h.Largest)), func(r cql.Row) bool {
			if isArchived {
				r.Written = eventTime(r.Written)
			}
			page.records, page.times = append(page.records, r.Record), append(page.times, r.Written)
			size += len(r.Data)
			room = len(page.records) < limit && size < driver.PageBytes
			return room
		})
		after = end
	}
	return page, err
}

// archivePage copies the oldest page of the partition's events to the archive. It updates h and returns
// the changes that complete the move.
func (s stream) archivePage(ctx context.Context, h *entityHeader) ([]cql.Statement, error) {
	page, err := s.events(ctx, h, max(h.Archived, h.Pruned), driver.MaxPage)
	if err != nil {
		return nil, err
	}
	var copies []cql.PlainWrite
	h.Archived, h.HasArchive = h.Last, true
	for i, e := range page.records {
		h.Archived, h.Rows, h.Bytes = e.Seq, h.Rows-1, h.Bytes-len(e.Data)
		copies = append(copies, cql.PlainWrite{Statement: s.archive().insert(eventPart, eventBucket(e.Seq), cql.Row{Record: e, Written: page.times[i]}), KeyColumns: 5})
	}
	return []cql.Statement{s.Remove(`part = 'event' AND key = '' AND seq <= ?`, h.Archived)}, cql.WritePlain(ctx, s.db.DB, copies...)
}
