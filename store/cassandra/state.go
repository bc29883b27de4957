package cassandra

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// state keeps a shard's fence and entries in one partition, and a type's term in another.
type state struct {
	db    *database
	turns turns // of shards
}

func newState(db *database) *state { return &state{db: db} }

type shardHeader struct {
	Fence   driver.Fence `json:"fence"`
	Largest int          `json:"largest"` // bytes of a value
}

// entryName is the name column of an entry: its revision and epoch.
const entryName = "%d@%d.%d"

func shardPartition(db *database, s driver.Shard) partition {
	return partition{db, "shard", driver.TypeID{Cluster: s.Cluster, Type: s.Type}, s.ID}
}

func (p partition) insertEntry(e driver.Entry) statement {
	record := driver.Record{Name: fmt.Sprintf(entryName, e.Revision, e.Epoch.Term, e.Epoch.N), Data: e.Value}
	return p.insert("entry", row{Record: record, key: e.Key})
}

func toEntry(r row) (driver.Entry, error) {
	e := driver.Entry{Key: r.key, Value: r.Data}
	_, err := fmt.Sscanf(r.Name, entryName, &e.Revision, &e.Epoch.Term, &e.Epoch.N)
	return e, unknown(err)
}

func (h *shardHeader) entry(ctx context.Context, p partition, key string) (driver.Entry, error) {
	r, ok, err := first(ctx, p.rows(`part = 'entry' AND key = ?`, key))
	if err != nil || !ok {
		return h.Fence.Absent(key), err
	}
	return toEntry(r)
}

func (s *state) raise(ctx context.Context, r driver.TypeID, by, atLeast uint64) (uint64, error) {
	v, err := update(ctx, partition{db: s.db, kind: "term", ring: r}, func(term *uint64) ([]statement, error) {
		if by == 0 && *term >= atLeast {
			return nil, errUnchanged
		}
		*term = max(*term+by, atLeast)
		return nil, nil
	})
	if err != nil {
		return 0, err
	}
	return v.header, nil
}

// fenced applies a change unless the tenure is stale. A new term is recorded for the whole type
// first, so that RaiseTerm stays above every claim.
func (s *state) fenced(ctx context.Context, t driver.Ownership, change func(partition, *shardHeader) ([]statement, error)) error {
	p := shardPartition(s.db, t.Shard)
	release, err := s.turns.take(ctx, p)
	if err != nil {
		return err
	}
	defer release()
	_, err = update(ctx, p, func(h *shardHeader) (changes []statement, err error) {
		if t.Epoch.Term > h.Fence.Epoch.Term {
			if _, err := s.raise(ctx, p.ring, 0, t.Epoch.Term); err != nil {
				return nil, err
			}
		}
		if h.Fence, err = h.Fence.Admit(t); err != nil {
			return nil, err
		}
		return change(p, h)
	})
	return err
}

// Claim implements [driver.State].
func (s *state) Claim(ctx context.Context, t driver.Ownership) error {
	if err := driver.CheckClaim(t); err != nil {
		return err
	}
	return s.fenced(ctx, t, func(partition, *shardHeader) ([]statement, error) { return nil, nil })
}

// shardsPerRead bounds the partitions of one query.
const shardsPerRead = 20

// claimedEpochs returns the epoch of each shard's fence.
func (s *state) claimedEpochs(ctx context.Context, r driver.TypeID, shards []string) ([]driver.Epoch, error) {
	const where = ` WHERE kind = 'shard' AND cluster = ? AND type = ? AND id IN ?`
	chunks, err := mapAll(slices.Collect(slices.Chunk(shards, shardsPerRead)), func(ids []string) (_ []driver.Epoch, damaged error) {
		epochs := make([]driver.Epoch, len(ids))
		// With paging, the server reads the partitions one after another.
		it := s.db.session.Query(`SELECT DISTINCT id, header FROM `+s.db.records+where, r.Cluster, r.Type, ids).PageSize(0).IterContext(ctx)
		var id string
		var text []byte
		for damaged == nil && it.Scan(&id, &text) {
			var h shardHeader
			damaged = decode(text, &h)
			epochs[slices.Index(ids, id)] = h.Fence.Epoch
		}
		return epochs, cmp.Or(unknown(it.Close()), damaged)
	})
	return slices.Concat(chunks...), err
}

// Get implements [driver.State].
func (s *state) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	if err := driver.CheckRead(shard, key); err != nil {
		return driver.Entry{}, err
	}
	p, h := shardPartition(s.db, shard), new(shardHeader)
	if _, err := p.read(ctx, h); err != nil {
		return driver.Entry{}, err
	}
	return h.entry(ctx, p, key)
}

// Put implements [driver.State].
func (s *state) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	if err := driver.CheckWrite(t, key, value); err != nil {
		return 0, err
	}
	err := s.fenced(ctx, t, func(p partition, h *shardHeader) ([]statement, error) {
		e, err := h.entry(ctx, p, key)
		if err == nil {
			e, err = h.Fence.Put(t, e, at, value)
		}
		h.Largest = max(h.Largest, len(value))
		return []statement{p.insertEntry(driver.Entry{Key: key, Value: value, Revision: e.Revision, Epoch: e.Epoch})}, err
	})
	if err != nil {
		return 0, err
	}
	return at + 1, nil
}

// Delete implements [driver.State].
func (s *state) Delete(ctx context.Context, t driver.Ownership, key string, at store.Revision) (now store.Revision, err error) {
	if err := driver.CheckWrite(t, key, nil); err != nil {
		return 0, err
	}
	err = s.fenced(ctx, t, func(p partition, h *shardHeader) ([]statement, error) {
		e, err := h.entry(ctx, p, key)
		if err == nil {
			h.Fence, err = h.Fence.Delete(t, e, at)
		}
		if now = h.Fence.Deleted; err != nil || !e.Exists() {
			return nil, err
		}
		return removeEntry(ctx, p, key)
	})
	if err != nil {
		return 0, err
	}
	return now, nil
}

// removeEntry deletes the whole range between an entry's neighbors. That range replaces the earlier
// ones within it, so a shard has at most one tombstone more than entries. With one for each deleted
// key, List would exceed the server's tombstone limit.
func removeEntry(ctx context.Context, p partition, key string) ([]statement, error) {
	before, _, err := first(ctx, p.rows(`part = 'entry' AND key < ? ORDER BY part DESC, key DESC LIMIT 1`, key))
	if err != nil {
		return nil, err
	}
	after, ok, err := first(ctx, p.rows(`part = 'entry' AND key > ? LIMIT 1`, key))
	if !ok {
		return []statement{p.remove(`part = 'entry' AND key > ?`, before.key)}, err
	}
	return []statement{p.remove(`part = 'entry' AND key > ? AND key < ?`, before.key, after.key)}, err
}

// List implements [driver.State].
func (s *state) List(ctx context.Context, shard driver.Shard, after string, limit int) (page []driver.Entry, err error) {
	if err := driver.CheckList(shard, after, limit); err != nil {
		return nil, err
	}
	p, h := shardPartition(s.db, shard), new(shardHeader)
	if _, err := p.read(ctx, h); err != nil {
		return nil, err
	}
	size, damaged := 0, error(nil)
	err = scan(ctx, p.rows(`part = 'entry' AND key > ? LIMIT ?`, after, limit).PageSize(pageSize(h.Largest)), func(r row) bool {
		e, err := toEntry(r)
		page, size, damaged = append(page, e), size+len(e.Value), err
		return err == nil && size < driver.PageBytes
	})
	return page, cmp.Or(err, damaged)
}

// SampleKeys returns no keys. Sampling is for state that was stored without its shard count, and
// no version with this store has done that.
func (*state) SampleKeys(context.Context, driver.TypeID, string) ([]driver.ShardKey, error) {
	return nil, nil
}
