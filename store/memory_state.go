package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/troupe-go/troupe/store/driver"
)

// A fencedShard is what a [Memory] keeps of a shard.
type fencedShard struct {
	fence   driver.Fence
	entries map[string]driver.Entry
	keys    sortedKeys // of entries
}

// shard is a shard, or what it is before anything was written to it.
func (m *Memory) shard(s driver.Shard) *fencedShard {
	return cmp.Or(m.shards[s], &fencedShard{entries: map[string]driver.Entry{}})
}

func (s *fencedShard) entry(key string) driver.Entry {
	if e, ok := s.entries[key]; ok {
		return e
	}
	return s.fence.Absent(key)
}

// fenced lets the tenure change its shard, unless it is refused.
func (m *Memory) fenced(ctx context.Context, t driver.Ownership, change func(*fencedShard) error) error {
	if err := ended(ctx); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.shard(t.Shard)
	fence, err := s.fence.Admit(t)
	if err != nil {
		return err
	}
	before := s.fence
	s.fence = fence
	if err := change(s); err != nil {
		s.fence = before
		return err
	}
	m.shards[t.Shard] = s
	return nil
}

// Claim implements [driver.State].
func (m *Memory) Claim(ctx context.Context, t driver.Ownership) error {
	if err := driver.CheckClaim(t); err != nil {
		return err
	}
	return m.fenced(ctx, t, func(*fencedShard) error { return nil })
}

// Get implements [driver.State].
func (m *Memory) Get(ctx context.Context, s driver.Shard, key string) (driver.Entry, error) {
	if err := cmp.Or(driver.CheckRead(s, key), ended(ctx)); err != nil {
		return driver.Entry{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return cloneEntry(m.shard(s).entry(key)), nil
}

// Put implements [driver.State].
func (m *Memory) Put(ctx context.Context, t driver.Ownership, key string, at Revision, value []byte) (Revision, error) {
	if err := driver.CheckWrite(t, key, value); err != nil {
		return 0, err
	}
	var e driver.Entry
	err := m.fenced(ctx, t, func(s *fencedShard) (err error) {
		if e, err = s.fence.Put(t, s.entry(key), at, value); err == nil {
			s.entries[key] = cloneEntry(e)
			s.keys.add(key)
		}
		return err
	})
	return e.Revision, err
}

// Delete implements [driver.State].
func (m *Memory) Delete(ctx context.Context, t driver.Ownership, key string, at Revision) (Revision, error) {
	if err := driver.CheckWrite(t, key, nil); err != nil {
		return 0, err
	}
	var fence driver.Fence
	err := m.fenced(ctx, t, func(s *fencedShard) (err error) {
		if fence, err = s.fence.Delete(t, s.entry(key), at); err == nil {
			s.fence = fence
			delete(s.entries, key)
			s.keys.remove(key)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return fence.Deleted, nil
}

// List implements [driver.State].
func (m *Memory) List(ctx context.Context, s driver.Shard, after string, limit int) ([]driver.Entry, error) {
	if err := cmp.Or(driver.CheckList(s, after, limit), ended(ctx)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var page []driver.Entry
	shard, size := m.shard(s), 0
	for key := range shard.keys.after(after) {
		if len(page) == limit || size >= driver.PageBytes {
			break
		}
		page = append(page, cloneEntry(shard.entries[key]))
		size += len(shard.entries[key].Value)
	}
	return page, nil
}

// clone gives an entry whose value nobody else has.
func cloneEntry(e driver.Entry) driver.Entry {
	e.Value = slices.Clone(e.Value)
	return e
}

// SampleKeys implements [driver.State].
func (m *Memory) SampleKeys(ctx context.Context, r driver.TypeID, after string) ([]driver.ShardKey, error) {
	if err := cmp.Or(driver.CheckTypeID(r), ended(ctx)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var sample []driver.ShardKey
	for name, s := range m.shards {
		if name != r.Shard(name.ID) {
			continue
		}
		end := min(len(sample)+driver.SamplePerShard, driver.MaxSample)
		for key := range s.keys.after(after) {
			if len(sample) == end {
				break
			}
			sample = append(sample, driver.ShardKey{Shard: name.ID, Key: key})
		}
	}
	return sample, nil
}
