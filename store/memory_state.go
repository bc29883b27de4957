package store

import (
	"cmp"
	"context"
	"slices"
)

// A fencedShard is what a [Memory] keeps of a shard.
type fencedShard struct {
	fence   Fence
	entries map[string]Entry
	keys    sortedKeys // of entries
}

// shard is a shard, or what it is before anything was written to it.
func (m *Memory) shard(s Shard) *fencedShard {
	return cmp.Or(m.shards[s], &fencedShard{entries: map[string]Entry{}})
}

func (s *fencedShard) entry(key string) Entry {
	if e, ok := s.entries[key]; ok {
		return e
	}
	return s.fence.Absent(key)
}

// fenced lets the tenure change its shard, unless it is refused.
func (m *Memory) fenced(ctx context.Context, t Tenure, change func(*fencedShard) error) error {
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

// Claim implements [State].
func (m *Memory) Claim(ctx context.Context, t Tenure) error {
	if err := CheckClaim(t); err != nil {
		return err
	}
	return m.fenced(ctx, t, func(*fencedShard) error { return nil })
}

// Get implements [State].
func (m *Memory) Get(ctx context.Context, s Shard, key string) (Entry, error) {
	if err := cmp.Or(CheckRead(s, key), ended(ctx)); err != nil {
		return Entry{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.shard(s).entry(key).clone(), nil
}

// Put implements [State].
func (m *Memory) Put(ctx context.Context, t Tenure, key string, at Revision, value []byte) (Revision, error) {
	if err := CheckWrite(t, key, value); err != nil {
		return 0, err
	}
	var e Entry
	err := m.fenced(ctx, t, func(s *fencedShard) (err error) {
		if e, err = s.fence.Put(t, s.entry(key), at, value); err == nil {
			s.entries[key] = e.clone()
			s.keys.add(key)
		}
		return err
	})
	return e.Revision, err
}

// Delete implements [State].
func (m *Memory) Delete(ctx context.Context, t Tenure, key string, at Revision) (Revision, error) {
	if err := CheckWrite(t, key, nil); err != nil {
		return 0, err
	}
	var fence Fence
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

// List implements [State].
func (m *Memory) List(ctx context.Context, s Shard, after string, limit int) ([]Entry, error) {
	if err := cmp.Or(CheckList(s, after, limit), ended(ctx)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var page []Entry
	shard, size := m.shard(s), 0
	for key := range shard.keys.after(after) {
		if len(page) == limit || size >= PageBytes {
			break
		}
		page = append(page, shard.entries[key].clone())
		size += len(shard.entries[key].Value)
	}
	return page, nil
}

// clone gives an entry whose value nobody else has.
func (e Entry) clone() Entry {
	e.Value = slices.Clone(e.Value)
	return e
}

// SampleKeys implements [State].
func (m *Memory) SampleKeys(ctx context.Context, r Ring, after string) ([]ShardKey, error) {
	if err := cmp.Or(CheckRing(r), ended(ctx)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var sample []ShardKey
	for name, s := range m.shards {
		if name != r.Shard(name.ID) {
			continue
		}
		end := min(len(sample)+SamplePerShard, MaxSample)
		for key := range s.keys.after(after) {
			if len(sample) == end {
				break
			}
			sample = append(sample, ShardKey{name.ID, key})
		}
	}
	return sample, nil
}
