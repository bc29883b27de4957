package cassandra

import (
	"context"

	"github.com/troupe-go/troupe/store"
)

// A stream is one entity's journal. Everything that must be atomic happens in its partition; the
// archive only receives copies of committed rows.
type stream struct {
	partition
	cache *headerCache
}

func (s stream) archive() archive { return archive{s.partition} }

// commit takes one round trip if the cached header is current and has room.
func (s stream) commit(ctx context.Context, writer string, w *store.Write) error {
	digest, err := digestOf(w)
	if err != nil {
		return err
	}
	v := s.cache.get(s.partition)
	for cached := true; ; cached = false {
		if !cached {
			if v, err = s.refresh(ctx, w.Tenure); err != nil {
				return err
			}
		}
		h := &v.header
		switch refusal := w.Admit(h.Epoch, h.head()); {
		case refusal != nil && !cached:
			return s.unlessApplied(ctx, h, writer, digest, refusal)
		case refusal != nil, h.full():
			continue
		}
		if applied, err := s.swap(ctx, v.version, h, h.apply(s.partition, w, writer, digest)); err != nil {
			return err
		} else if applied {
			v.version++
			return s.remember(ctx, &v)
		}
	}
}

// refresh claims the entity for its shard's current owner, and archives a full partition. If that
// owner is not t, the claim also stops an earlier attempt of t that may still be in flight.
func (s stream) refresh(ctx context.Context, t store.Tenure) (v versioned[entityHeader], err error) {
	var shard shardHeader
	if _, err := shardPartition(s.db, t.Shard).read(ctx, &shard); err != nil {
		return v, err
	}
	if v, err = s.claim(ctx, shard.Fence.Epoch); err != nil || !v.header.full() {
		return v, err
	}
	next := versioned[entityHeader]{v.version + 1, v.header}
	changes, err := s.archive().copyRows(ctx, &next.header)
	if err != nil {
		return v, err
	}
	if applied, err := s.swap(ctx, v.version, next.header, changes); !applied {
		return v, err
	}
	return next, nil
}

// remember finishes a deletion in the archive, which a crash may have interrupted, and caches v.
func (s stream) remember(ctx context.Context, v *versioned[entityHeader]) error {
	if err := s.archive().deleteEvents(ctx, v.header.Sweep[0], v.header.Sweep[1]); err != nil {
		return err
	}
	v.header.Sweep = [2]int64{}
	s.cache.put(s.partition, *v)
	return nil
}

// unlessApplied returns the refusal, unless the write repeats the writer's last one.
func (s stream) unlessApplied(ctx context.Context, h *entityHeader, writer, digest string, refusal error) error {
	last := h.Digest
	if h.Writer != writer {
		receipt, _, err := first(ctx, s.rows(`part = 'receipt' AND key = ?`, writer))
		if err != nil {
			return err
		}
		last = receipt.Name
	}
	if last == digest {
		return nil
	}
	return refusal
}

// An eventPage is consecutive events of one entity.
type eventPage struct {
	records []store.Record
	times   []int64 // of their commits, in Unix microseconds; 0 where that is unknown
}

func (s stream) load(ctx context.Context, q store.Query) (store.History, error) {
	found, _, err := s.loadWithTimes(ctx, q)
	return found, err
}

// loadWithTimes starts over if a concurrent write has moved or replaced what it read.
func (s stream) loadWithTimes(ctx context.Context, q store.Query) (_ store.History, times []int64, _ error) {
	for {
		v, err := s.claim(ctx, q.Epoch)
		h := v.header
		if err != nil || h.head() == 0 {
			return store.History{}, nil, err
		}
		found := store.History{Head: h.head()}
		if q.Snapshot && h.Snapshot > 0 {
			r, _, err := first(ctx, s.rows(`part = 'snapshot'`))
			if err != nil {
				return found, nil, err
			}
			r.Seq = h.Snapshot
			found.Snapshot = store.Snapshot{Record: r.Record, Origin: h.Origin}
		}
		page, err := s.events(ctx, &h, max(q.After, found.Snapshot.Seq, h.Pruned), q.Limit)
		if err != nil {
			return found, nil, err
		}
		found.Events = page.records
		var now entityHeader
		if _, err = s.read(ctx, &now); err != nil || now.Archived == h.Archived && now.Pruned == h.Pruned && now.Snapshot == h.Snapshot {
			return found, page.times, err
		}
	}
}

func (s stream) events(ctx context.Context, h *entityHeader, after int64, limit int) (page eventPage, err error) {
	const between = `key = '' AND seq > ? AND seq <= ? LIMIT ?`
	for size, room := 0, true; after < h.Last && room && err == nil; {
		end, isArchived := h.Last, after < h.Archived
		q := s.rows(`part = 'event' AND `+between, after, end, limit-len(page.records))
		if isArchived {
			bucket := eventBucket(after + 1)
			end = min(h.Archived, (bucket+1)*bucketEvents)
			q = s.archive().rows(eventPart, bucket, between, after, end, limit-len(page.records))
		}
		err = scan(ctx, q.PageSize(pageSize(h.Largest)), func(r row) bool {
			if isArchived {
				r.written = eventTime(r.written)
			}
			page.records, page.times = append(page.records, r.Record), append(page.times, r.written)
			size += len(r.Data)
			room = len(page.records) < limit && size < store.PageBytes
			return room
		})
		after = end
	}
	return page, err
}

// archivePage copies the oldest page of the partition's events to the archive. It updates h and returns
// the changes that complete the move.
func (s stream) archivePage(ctx context.Context, h *entityHeader) ([]statement, error) {
	page, err := s.events(ctx, h, max(h.Archived, h.Pruned), store.MaxPage)
	if err != nil {
		return nil, err
	}
	var copies []plainWrite
	h.Archived, h.HasArchive = h.Last, true
	for i, e := range page.records {
		h.Archived, h.Rows, h.Bytes = e.Seq, h.Rows-1, h.Bytes-len(e.Data)
		copies = append(copies, plainWrite{s.archive().insert(eventPart, eventBucket(e.Seq), row{Record: e, written: page.times[i]}), 5})
	}
	return []statement{s.remove(`part = 'event' AND key = '' AND seq <= ?`, h.Archived)}, writePlain(ctx, s.db, copies...)
}
