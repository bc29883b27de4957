//go:build full || acceptance

package loadtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A restorable is a store whose journal, shard claims, ring leases and shard locks can return to a
// backup. Membership and other leases stay as they are; package store/internal/e2e restores those too.
type restorable struct {
	*store.Memory
	journal  atomic.Pointer[store.Memory]
	ring     bool
	restored atomic.Bool
	commits  atomic.Int64

	mu      sync.Mutex
	changes []func(*store.Memory) error
	backup  int // of changes
}

func newRestorable(ring bool) *restorable {
	s := &restorable{Memory: store.NewMemory(), ring: ring}
	s.journal.Store(store.NewMemory())
	return s
}

func (s *restorable) change(f func(*store.Memory) error) error {
	_, err := changeFor(s, func(m *store.Memory) (bool, error) { return true, f(m) })
	return err
}

func (s *restorable) backUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backup = len(s.changes)
}

func (s *restorable) restore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	journal := store.NewMemory()
	for _, f := range s.changes[:s.backup] {
		_ = f(journal) // is refused again if it was refused
	}
	s.journal.Store(journal)
	s.restored.Store(true)
}

func (s *restorable) Claim(ctx context.Context, t driver.Ownership) error {
	if err := s.Memory.Claim(ctx, t); err != nil && !s.ring {
		return err
	}
	return s.change(func(m *store.Memory) error { return m.Claim(context.Background(), t) })
}

func (s *restorable) Commit(_ context.Context, b driver.Batch) error {
	time.Sleep(time.Duration(b.Number%7) * 10 * time.Millisecond)
	defer time.Sleep(time.Duration(b.Number%5) * 20 * time.Millisecond)
	err := s.change(func(m *store.Memory) error { return m.Commit(context.Background(), b) })
	if s.commits.Add(1)%11 == 0 {
		return store.ErrUnknown
	}
	return err
}

func (s *restorable) Abandon(_ context.Context, b driver.Batch) (bool, error) {
	return changeFor(s, func(m *store.Memory) (bool, error) { return m.Abandon(context.Background(), b) })
}

func (s *restorable) LastBatch(ctx context.Context, writer string) (int64, error) {
	return s.journal.Load().LastBatch(ctx, writer)
}

func (s *restorable) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	return s.journal.Load().Load(ctx, r, queries)
}

func (s *restorable) Results(ctx context.Context, r driver.TypeID, commands []driver.ResultQuery) ([]driver.Result, error) {
	return s.journal.Load().Results(ctx, r, commands)
}

// changeFor is change for a request that has a result.
func changeFor[T any](s *restorable, f func(*store.Memory) (T, error)) (T, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes = append(s.changes, func(m *store.Memory) error { _, err := f(m); return err })
	return f(s.journal.Load())
}

func (s *restorable) AcquireRingLease(_ context.Context, r driver.TypeID, seat driver.RingLease, ttl time.Duration) (store.Token, error) {
	return changeFor(s, func(m *store.Memory) (store.Token, error) {
		return m.AcquireRingLease(context.Background(), r, seat, ttl)
	})
}

func (s *restorable) RenewRingLease(_ context.Context, r driver.TypeID, seat driver.RingLease, token store.Token, ttl time.Duration) error {
	return s.change(func(m *store.Memory) error { return m.RenewRingLease(context.Background(), r, seat, token, ttl) })
}

func (s *restorable) ReleaseRingLease(_ context.Context, r driver.TypeID, runner string, token store.Token) error {
	return s.change(func(m *store.Memory) error { return m.ReleaseRingLease(context.Background(), r, runner, token) })
}

func (s *restorable) LockShards(_ context.Context, r driver.TypeID, runner string, token store.Token, shards []string) ([]driver.Lock, error) {
	return changeFor(s, func(m *store.Memory) ([]driver.Lock, error) {
		return m.LockShards(context.Background(), r, runner, token, shards)
	})
}

func (s *restorable) UnlockShards(_ context.Context, r driver.TypeID, runner string, token store.Token, locks []driver.Lock) error {
	return s.change(func(m *store.Memory) error { return m.UnlockShards(context.Background(), r, runner, token, locks) })
}

func (s *restorable) RaiseTerm(_ context.Context, r driver.TypeID, atLeast uint64) (uint64, error) {
	return changeFor(s, func(m *store.Memory) (uint64, error) { return m.RaiseTerm(context.Background(), r, atLeast) })
}

func (s *restorable) Table(ctx context.Context, r driver.TypeID) ([]driver.LiveRingLease, []driver.Lock, error) {
	return s.journal.Load().Table(ctx, r)
}

// TestRandomWorkloadWithARestore returns the database to a backup during the faults of
// TestRandomDurableWorkload. Only commands that overlap the time between the two may be lost.
func TestRandomWorkloadWithARestore(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+seedCount()/4; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := newRestorable(seed%2 == 1)
				r := newDurableRunOn(t, seed, db)
				backup := time.Now().Add(r.upTo(2 * time.Second))
				restore := backup.Add(r.upTo(pick(r.random, 4*time.Second, 40*time.Second)))
				time.AfterFunc(time.Until(backup), db.backUp)
				time.AfterFunc(time.Until(restore)+time.Millisecond, db.restore)
				var checks []func() []int
				for sender := range len(ledger{}.Seen) {
					checks = append(checks, r.startRestoredSender(sender, backup, db))
				}
				time.Sleep(r.upTo(4 * time.Second))
				r.disturb(5 * time.Millisecond)
				r.work.Wait()
				time.Sleep(time.Minute)
				check := func() (all [][]int) {
					for _, f := range checks {
						all = append(all, f())
					}
					return all
				}
				inMemory := check()
				r.restartAll()
				if stored := check(); !slices.EqualFunc(inMemory, stored, slices.Equal) {
					t.Errorf("the entities had %v in memory, but the database has %v", inMemory, stored)
				}
			})
		})
	}
}

func TestRingGoesOnAfterARestoreOfItsLocks(t *testing.T) {
	for lost, change := range map[string]func(*durableRun){
		"moves": func(r *durableRun) {
			for i := range r.Size() - 1 {
				if err := errors.Join(r.Leave(i), r.Restart(i)); err != nil {
					r.t.Fatal(err)
				}
			}
		},
		"a term": func(r *durableRun) {
			for i := range r.Size() {
				r.Kill(i)
			}
			time.Sleep(time.Minute) // a ring without live leases starts a new term
			for i := range r.Size() {
				if err := r.Restart(i); err != nil {
					r.t.Fatal(err)
				}
			}
		},
	} {
		t.Run(lost, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := newRestorable(true)
				r := newDurableRunOn(t, 1, db)
				recordInAll := func(n int) {
					time.Sleep(time.Minute)
					for shard := range shards {
						for i := range r.Size() {
							record := func() error {
								_, err := r.record(t.Context(), r.client(r.Node(i)), entityIn(shard, 0), entry{Sender: i, N: n})
								return err
							}
							if err := record(); err != nil && record() != nil { // the first may find the restore
								t.Fatalf("record %d in shard %d from node %d: %v", n, shard, i, err)
							}
						}
					}
				}
				recordInAll(1)
				db.backUp()
				change(r)
				recordInAll(2)
				db.restore()
				recordInAll(3)
			})
		})
	}
}

func (r *durableRun) restartAll() {
	for i := range r.Size() {
		r.Kill(i)
	}
	for i := range r.Size() {
		if err := r.Restart(i); err != nil {
			r.t.Fatal(err)
		}
	}
}

// startRestoredSender returns a check, which returns the numbers that were applied.
func (r *durableRun) startRestoredSender(sender int, backup time.Time, db *restorable) (check func() []int) {
	ctx, node, id := r.t.Context(), r.Node(r.random.IntN(r.Size())), entityIn(r.random.IntN(shards), 0)
	start, gap := r.upTo(3*time.Second), pick(r.random, 0, 20*time.Millisecond, 200*time.Millisecond)
	calls := pick(r.random, 5, 50, 50) // after a few, the entity is only read
	var kept []int
	r.work.Go(func() {
		time.Sleep(start)
		for n := 1; n <= calls && node.Err() == nil; n++ {
			time.Sleep(gap)
			restored := db.restored.Load()
			_, err := r.record(ctx, r.client(node), id, entry{Sender: sender, N: n})
			if err == nil && (restored || time.Now().Before(backup)) {
				kept = append(kept, n)
			}
		}
	})
	return func() []int {
		seen, err := r.read(ctx, r.client(r.Node(0)), id, sender)
		lost := slices.DeleteFunc(slices.Clone(kept), func(n int) bool { return slices.Contains(seen, n) })
		if err != nil || len(lost) > 0 || !slices.IsSorted(seen) || len(slices.Compact(slices.Clone(seen))) != len(seen) {
			r.t.Errorf("sender %d on %v to %s: lost %v; applied %v; error %v", sender, node.ID(), id, lost, seen, err)
		}
		return seen
	}
}
