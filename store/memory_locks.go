package store

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// A table is what a [Memory] keeps of a ring.
type table struct {
	term    uint64
	token   Token // the last one that was given
	seats   map[string]seat
	latches map[string]driver.LockRecord
}

type seat struct {
	driver.LiveRingLease // Left is unused: see until
	until                time.Time
}

// at runs f on the table of the ring, of which the seats that have run out are gone.
// If the check of the arguments has failed with the error invalid, at returns that instead.
func (m *Memory) at(ctx context.Context, r driver.TypeID, invalid error, f func(t *table, now time.Time) error) error {
	if err := cmp.Or(invalid, ended(ctx)); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t, now := m.rings[r], time.Now()
	if t == nil {
		t = &table{seats: map[string]seat{}, latches: map[string]driver.LockRecord{}}
		m.rings[r] = t
	}
	maps.DeleteFunc(t.seats, func(_ string, s seat) bool { return !now.Before(s.until) })
	return f(t, now)
}

// sits tells whether the runner has a seat with that token.
func (t *table) sits(runner string, token Token) bool {
	s, sits := t.seats[runner]
	return sits && s.Token == token
}

// sit has the runner sit there for ttl.
func (t *table) sit(s driver.RingLease, token Token, until time.Time) {
	s.Metadata = slices.Clone(s.Metadata) // nobody else's
	t.seats[s.Runner] = seat{LiveRingLease: driver.LiveRingLease{RingLease: s, Token: token}, until: until}
}

// AcquireRingLease implements [driver.Locks].
func (m *Memory) AcquireRingLease(ctx context.Context, r driver.TypeID, s driver.RingLease, ttl time.Duration) (token Token, err error) {
	err = m.at(ctx, r, driver.CheckRingLease(r, s, ttl), func(t *table, now time.Time) error {
		if len(t.seats) == 0 {
			t.term++
		}
		if token = t.seats[s.Runner].Token; token == 0 {
			t.token++
			token = t.token
		}
		t.sit(s, token, now.Add(ttl))
		return nil
	})
	return token, err
}

// RenewRingLease implements [driver.Locks].
func (m *Memory) RenewRingLease(ctx context.Context, r driver.TypeID, s driver.RingLease, token Token, ttl time.Duration) error {
	return m.at(ctx, r, driver.CheckRingLease(r, s, ttl), func(t *table, now time.Time) error {
		if !t.sits(s.Runner, token) {
			return driver.NoRingLease(r, s.Runner, token)
		}
		t.sit(s, token, now.Add(ttl))
		return nil
	})
}

// ReleaseRingLease implements [driver.Locks].
func (m *Memory) ReleaseRingLease(ctx context.Context, r driver.TypeID, runner string, token Token) error {
	return m.at(ctx, r, driver.CheckReleaseRingLease(r, runner), func(t *table, _ time.Time) error {
		if t.sits(runner, token) {
			delete(t.seats, runner)
		}
		return nil
	})
}

// LockShards implements [driver.Locks].
func (m *Memory) LockShards(ctx context.Context, r driver.TypeID, runner string, token Token, shards []string) (mine []driver.Lock, err error) {
	err = m.at(ctx, r, driver.CheckLockShards(r, runner, shards), func(t *table, _ time.Time) error {
		if !t.sits(runner, token) {
			return driver.NoRingLease(r, runner, token)
		}
		lasts := map[Token]bool{}
		for _, s := range t.seats {
			lasts[s.Token] = true
		}
		for _, id := range slices.Compact(slices.Sorted(slices.Values(shards))) {
			l, anew := t.latches[id].Lock(token, lasts[t.latches[id].Holder], t.term, m.shard(r.Shard(id)).fence.Epoch)
			if anew {
				t.latches[id] = l
			}
			if l.Holder == token {
				mine = append(mine, driver.Lock{Shard: id, Runner: runner, Token: token, Epoch: l.Epoch})
			}
		}
		return nil
	})
	return mine, err
}

// UnlockShards implements [driver.Locks].
func (m *Memory) UnlockShards(ctx context.Context, r driver.TypeID, runner string, token Token, locks []driver.Lock) error {
	return m.at(ctx, r, driver.CheckUnlockShards(r, runner, locks), func(t *table, _ time.Time) error {
		if !t.sits(runner, token) {
			return nil // all of them are void
		}
		for _, l := range locks {
			if had := (driver.LockRecord{Holder: token, Epoch: l.Epoch}); t.latches[l.Shard] == had {
				t.latches[l.Shard] = driver.LockRecord{Epoch: l.Epoch}
			}
		}
		return nil
	})
}

// Table implements [driver.Locks].
func (m *Memory) Table(ctx context.Context, r driver.TypeID) (seats []driver.LiveRingLease, locks []driver.Lock, err error) {
	err = m.at(ctx, r, driver.CheckTypeID(r), func(t *table, now time.Time) error {
		for _, s := range t.seats {
			s.Metadata = slices.Clone(s.Metadata)
			seats = append(seats, driver.LiveRingLease{RingLease: s.RingLease, Token: s.Token, Left: s.until.Sub(now)})
		}
		for id, l := range t.latches {
			locks = append(locks, driver.Lock{Shard: id, Token: l.Holder, Epoch: l.Epoch})
		}
		return nil
	})
	seats, locks = driver.LiveTable(seats, locks)
	return seats, locks, err
}

// RaiseTerm implements [driver.Locks].
func (m *Memory) RaiseTerm(ctx context.Context, r driver.TypeID, atLeast uint64) (term uint64, err error) {
	err = m.at(ctx, r, driver.CheckTerm(r, atLeast), func(t *table, _ time.Time) error {
		t.term = max(t.term, m.claimed(r).Term)
		t.term = max(t.term+1, atLeast)
		term = t.term
		return nil
	})
	return term, err
}

// claimed is the highest epoch of any shard of the ring.
func (m *Memory) claimed(r driver.TypeID) (highest driver.Epoch) {
	for s, f := range m.shards {
		if s == r.Shard(s.ID) && f.fence.Epoch.Compare(highest) > 0 {
			highest = f.fence.Epoch
		}
	}
	return highest
}
