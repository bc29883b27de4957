package replicated

import (
	"cmp"
	"context"
	"errors"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// State is as much of [driver.State] as remembered entities need. It assumes one writer per epoch, so
// it does not compare revisions. Get and List read the local copy, which Claim brings up to date.
//
// Each shard has an index with its highest epoch and the names of its entries. Each entry is a cell
// of its own, stamped with its epoch and revision.
type State struct {
	node   *troupe.Node
	prefix string
}

// epochField sorts before the names of entries.
const epochField = ""

// MaxValue returns the size limit of an entry.
func (s *State) MaxValue() int { return min(replica.MaxValue, s.node.MaxPayload()/4) - replica.MaxKey }

func openIndex(s *State, shard driver.Shard) (*replica.Key[cells], error) {
	return replica.Open[cells](s.node, s.prefix+shard.ID, ownKey)
}

func openEntry(s *State, shard driver.Shard, key string) (*replica.Key[cell], error) {
	return replica.Open[cell](s.node, s.prefix+shard.ID+"/"+key, ownKey)
}

// admit reads the index from a majority, and fails if the shard has a newer owner.
func admit(ctx context.Context, index *replica.Key[cells], t driver.Ownership) (cells, error) {
	m, err := index.Get(ctx, replica.Majority)
	s, _ := readField(m, epochField)
	if err == nil {
		_, err = driver.Fence{Epoch: driver.Epoch{Term: s[0], N: s[1]}}.Admit(t)
	}
	return m, err
}

func setField(ctx context.Context, index *replica.Key[cells], name string, c cell) error {
	return index.Update(ctx, replica.Majority, func(w *crdt.Writer, m cells) cells { return m.Update(w, name, c.Merge) })
}

// Claim implements driver.State. It rewrites each entry under the new epoch, so that a late write of
// the previous owner loses.
func (s *State) Claim(ctx context.Context, t driver.Ownership) error {
	index, err := openIndex(s, t.Shard)
	if err != nil {
		return err
	}
	if err := setField(ctx, index, epochField, newCell(stamp{t.Epoch.Term, t.Epoch.N}, nil)); err != nil {
		return err
	}
	m, err := admit(ctx, index, t)
	if err != nil {
		return err
	}
	results := make(chan error)
	for key := range m.All() {
		go func() { results <- s.adopt(ctx, t, key) }()
	}
	for range m.Len() {
		err = cmp.Or(err, <-results)
	}
	return err
}

func (s *State) adopt(ctx context.Context, t driver.Ownership, key string) error {
	if key == epochField {
		return nil
	}
	e, err := s.read(ctx, t.Shard, key, replica.Majority)
	if err == nil {
		_, err = s.write(ctx, t, key, e.Value)
	}
	return err
}

func (s *State) read(ctx context.Context, shard driver.Shard, key string, level replica.Level) (driver.Entry, error) {
	k, err := openEntry(s, shard, key)
	if err != nil {
		return driver.Entry{}, err
	}
	c, err := k.Get(ctx, level)
	at, value := readCell(c)
	return driver.Entry{Key: key, Value: value, Epoch: driver.Epoch{Term: at[0], N: at[1]}, Revision: store.Revision(at[2])}, err
}

func (s *State) write(ctx context.Context, t driver.Ownership, key string, value []byte) (revision store.Revision, err error) {
	k, err := openEntry(s, t.Shard, key)
	if err != nil {
		return 0, err
	}
	err = k.Update(ctx, replica.Majority, func(_ *crdt.Writer, c cell) cell {
		at, _ := readCell(c)
		revision = store.Revision(at[2] + 1)
		return newCell(stamp{t.Epoch.Term, t.Epoch.N, uint64(revision)}, value)
	})
	return revision, err
}

// Put implements driver.State. It checks the epoch before the write, once the entry is in the index,
// so that a newer owner adopts the entry; and after it, so that a newer owner has read the value.
func (s *State) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	index, err := openIndex(s, t.Shard)
	if err == nil && at == 0 {
		if err = setField(ctx, index, key, cell{}); err == nil {
			_, err = admit(ctx, index, t)
		}
	}
	if err == nil {
		at, err = s.write(ctx, t, key, value)
	}
	if err == nil {
		_, err = admit(ctx, index, t)
	}
	return at, err
}

// Get implements driver.State.
func (s *State) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	return s.read(ctx, shard, key, replica.Local)
}

// List implements driver.State.
func (s *State) List(ctx context.Context, shard driver.Shard, after string, limit int) (entries []driver.Entry, err error) {
	index, err := openIndex(s, shard)
	if err != nil {
		return nil, err
	}
	m, err := index.Get(ctx, replica.Local)
	for key := range m.All() {
		if key > after && len(entries) < limit {
			e, err := s.Get(ctx, shard, key)
			if err != nil {
				return nil, err
			}
			entries = append(entries, e)
		}
	}
	return entries, err
}

// Delete is not supported: pages of remembered entities are emptied, never deleted.
func (*State) Delete(context.Context, driver.Ownership, string, store.Revision) (store.Revision, error) {
	return 0, errors.ErrUnsupported
}

// SampleKeys is not supported: replicated state has no stored shard count to infer.
func (*State) SampleKeys(context.Context, driver.TypeID, string) ([]driver.ShardKey, error) {
	return nil, errors.ErrUnsupported
}
