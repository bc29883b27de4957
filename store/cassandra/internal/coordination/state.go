package coordination

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// State keeps a shard's fence and entries in one partition, and a type's term in another.
type State struct {
	db    *cql.DB
	turns cql.Turns // of shards
}

// NewState returns the state of a keyspace.
func NewState(db *cql.DB) *State { return &State{db: db} }

// A ShardHeader is the stored form of a shard's fence.
type ShardHeader struct {
	Fence   driver.Fence `json:"fence"`
	Largest int          `json:"largest"` // bytes of a value
}

// entryName is the name column of an entry: its revision and epoch.
const entryName = "%d@%d.%d"

// ShardPartition returns the partition of a shard's fence and entries.
func ShardPartition(db *cql.DB, s driver.Shard) cql.Partition {
	return cql.Partition{DB: db, Kind: "shard", Ring: driver.TypeID{Cluster: s.Cluster, Type: s.Type}, ID: s.ID}
}

// InsertEntry returns the statement that writes an entry to a shard's partition.
func InsertEntry(p cql.Partition, e driver.Entry) cql.Statement {
	record := driver.Record{Name: fmt.Sprintf(entryName, e.Revision, e.Epoch.Term, e.Epoch.N), Data: e.Value}
	return p.Insert("entry", cql.Row{Record: record, Key: e.Key})
}

func toEntry(r cql.Row) (driver.Entry, error) {
	e := driver.Entry{Key: r.Key, Value: r.Data}
	_, err := fmt.Sscanf(r.Name, entryName, &e.Revision, &e.Epoch.Term, &e.Epoch.N)
	return e, cql.Unknown(err)
}

func (h *ShardHeader) entry(ctx context.Context, p cql.Partition, key string) (driver.Entry, error) {
	r, ok, err := cql.First(ctx, p.Rows(`part = 'entry' AND key = ?`, key))
	if err != nil || !ok {
		return h.Fence.Absent(key), err
	}
	return toEntry(r)
}

func (s *State) raise(ctx context.Context, r driver.TypeID, by, atLeast uint64) (uint64, error) {
	v, err := cql.Update(ctx, cql.Partition{DB: s.db, Kind: "term", Ring: r}, func(term *uint64) ([]cql.Statement, error) {
		if by == 0 && *term >= atLeast {
			return nil, cql.ErrUnchanged
		}
		*term = max(*term+by, atLeast)
		return nil, nil
	})
	if err != nil {
		return 0, err
	}
	return v.Header, nil
}

// fenced applies a change unless the tenure is stale. A new term is recorded for the whole type
// first, so that RaiseTerm stays above every claim.
func (s *State) fenced(ctx context.Context, t driver.Ownership, change func(cql.Partition, *ShardHeader) ([]cql.Statement, error)) error {
	p := ShardPartition(s.db, t.Shard)
	release, err := s.turns.Take(ctx, p)
	if err != nil {
		return err
	}
	defer release()
	_, err = cql.Update(ctx, p, func(h *ShardHeader) (changes []cql.Statement, err error) {
		if t.Epoch.Term > h.Fence.Epoch.Term {
			if _, err := s.raise(ctx, p.Ring, 0, t.Epoch.Term); err != nil {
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
func (s *State) Claim(ctx context.Context, t driver.Ownership) error {
	if err := driver.CheckClaim(t); err != nil {
		return err
	}
	return s.fenced(ctx, t, func(cql.Partition, *ShardHeader) ([]cql.Statement, error) { return nil, nil })
}

// shardsPerRead bounds the partitions of one query.
const shardsPerRead = 20

// claimedEpochs returns the epoch of each shard's fence.
func (s *State) claimedEpochs(ctx context.Context, r driver.TypeID, shards []string) ([]driver.Epoch, error) {
	const where = ` WHERE kind = 'shard' AND cluster = ? AND type = ? AND id IN ?`
	chunks, err := cql.MapAll(slices.Collect(slices.Chunk(shards, shardsPerRead)), func(ids []string) (_ []driver.Epoch, damaged error) {
		epochs := make([]driver.Epoch, len(ids))
		// With paging, the server reads the partitions one after another.
		it := s.db.Session.Query(`SELECT DISTINCT id, header FROM `+s.db.Records+where, r.Cluster, r.Type, ids).PageSize(0).IterContext(ctx)
		var id string
		var text []byte
		for damaged == nil && it.Scan(&id, &text) {
			var h ShardHeader
			damaged = cql.Decode(text, &h)
			epochs[slices.Index(ids, id)] = h.Fence.Epoch
		}
		return epochs, cmp.Or(cql.Unknown(it.Close()), damaged)
	})
	return slices.Concat(chunks...), err
}

// Get implements [driver.State].
func (s *State) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	if err := driver.CheckRead(shard, key); err != nil {
		return driver.Entry{}, err
	}
	p, h := ShardPartition(s.db, shard), new(ShardHeader)
	if _, err := p.Read(ctx, h); err != nil {
		return driver.Entry{}, err
	}
	return h.entry(ctx, p, key)
}

// Put implements [driver.State].
func (s *State) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	if err := driver.CheckWrite(t, key, value); err != nil {
		return 0, err
	}
	err := s.fenced(ctx, t, func(p cql.Partition, h *ShardHeader) ([]cql.Statement, error) {
		e, err := h.entry(ctx, p, key)
		if err == nil {
			e, err = h.Fence.Put(t, e, at, value)
		}
		h.Largest = max(h.Largest, len(value))
		return []cql.Statement{InsertEntry(p, driver.Entry{Key: key, Value: value, Revision: e.Revision, Epoch: e.Epoch})}, err
	})
	if err != nil {
		return 0, err
	}
	return at + 1, nil
}

// Delete implements [driver.State].
func (s *State) Delete(ctx context.Context, t driver.Ownership, key string, at store.Revision) (now store.Revision, err error) {
	if err := driver.CheckWrite(t, key, nil); err != nil {
		return 0, err
	}
	err = s.fenced(ctx, t, func(p cql.Partition, h *ShardHeader) ([]cql.Statement, error) {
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
func removeEntry(ctx context.Context, p cql.Partition, key string) ([]cql.Statement, error) {
	before, _, err := cql.First(ctx, p.Rows(`part = 'entry' AND key < ? ORDER BY part DESC, key DESC LIMIT 1`, key))
	if err != nil {
		return nil, err
	}
	after, ok, err := cql.First(ctx, p.Rows(`part = 'entry' AND key > ? LIMIT 1`, key))
	if !ok {
		return []cql.Statement{p.Remove(`part = 'entry' AND key > ?`, before.Key)}, err
	}
	return []cql.Statement{p.Remove(`part = 'entry' AND key > ? AND key < ?`, before.Key, after.Key)}, err
}

// List implements [driver.State].
func (s *State) List(ctx context.Context, shard driver.Shard, after string, limit int) (page []driver.Entry, err error) {
	if err := driver.CheckList(shard, after, limit); err != nil {
		return nil, err
	}
	p, h := ShardPartition(s.db, shard), new(ShardHeader)
	if _, err := p.Read(ctx, h); err != nil {
		return nil, err
	}
	size, damaged := 0, error(nil)
	err = cql.Scan(ctx, p.Rows(`part = 'entry' AND key > ? LIMIT ?`, after, limit).PageSize(cql.PageSize(h.Largest)), func(r cql.Row) bool {
		e, err := toEntry(r)
		page, size, damaged = append(page, e), size+len(e.Value), err
		return err == nil && size < driver.PageBytes
	})
	return page, cmp.Or(err, damaged)
}

// SampleKeys returns no keys. Sampling is for state that was stored without its shard count, and
// no version with this store has done that.
func (*State) SampleKeys(context.Context, driver.TypeID, string) ([]driver.ShardKey, error) {
	return nil, nil
}
