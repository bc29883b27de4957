package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/replica/internal/replicator"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// storeShards spreads keys over fence records, which the store locks for each write. It is part
	// of the stored format.
	storeShards = 16
	scanEvery   = time.Hour
	scanTimeout = time.Minute // per shard
	maxBackoff  = 50 * time.Millisecond
)

// storage keeps one row per durable key. Any node merges into it by compare-and-swap, so all write
// under the same epoch.
type storage struct {
	s      *service
	saves  keyLocks
	active atomic.Bool // a durable key has been opened
	rescan chan struct{}
	clock  atomic.Uint64 // orders calls of save and the snapshots that they write
	saving syncmap.Map   // key → time.Time at which its save began
}

func (st *storage) activate() {
	if !st.active.Swap(true) {
		wake.Signal(st.rescan)
	}
}

func (st *storage) tenure(hash uint64) driver.Ownership {
	shard := driver.Shard{Cluster: st.s.node.Name(), Type: portName, ID: strconv.FormatUint(hash%storeShards, 10)}
	return driver.Ownership{Shard: shard, Epoch: driver.Epoch{Term: 1}}
}

func (st *storage) merge(record []byte, t *lattice.Type) (expired bool, err error) {
	err = st.s.do(func(c *replicator.Core) error { expired, err = c.Load(record, t); return err })
	return expired, err
}

func (st *storage) read(ctx context.Context, key string, t *lattice.Type) (driver.Entry, error) {
	row, err := st.s.node.Store().Get(ctx, st.tenure(lattice.Hash([]byte(key))).Shard, key)
	if err == nil && row.Exists() {
		_, err = st.merge(row.Value, t)
	}
	if err != nil {
		return row, fmt.Errorf("read the stored copy: %w", err)
	}
	return row, nil
}

// load merges the stored copy, unless this node has done so before.
func (st *storage) load(ctx context.Context, key string, t *lattice.Type) error {
	e, err := st.s.get(key, t)
	if err == nil && (e == nil || !e.Loaded) {
		_, err = st.read(ctx, key, t)
	}
	return unlessDeleted(err)
}

// save merges the local copy into the stored one. Concurrent calls share a write.
func (st *storage) save(ctx context.Context, key string, t *lattice.Type) error {
	called := st.clock.Add(1)
	l, unlock, err := st.saves.lock(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()
	st.saving.Store(key, time.Now())
	defer st.saving.Delete(key)
	for backoff := time.Millisecond; l.saved < called; backoff = timing.Double(backoff, maxBackoff) {
		began := st.clock.Add(1)
		switch err := st.write(ctx, key, t); {
		case err == nil:
			l.saved = began
		case !errors.Is(err, store.ErrConflict):
			return err
		case !wake.Sleep(ctx, 1+rand.N(backoff)):
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
	return nil
}

func (st *storage) write(ctx context.Context, key string, t *lattice.Type) error {
	row, err := st.read(ctx, key, t)
	if err != nil {
		return err
	}
	e, err := st.s.get(key, t)
	if e == nil {
		return err
	}
	record := e.Append(nil)
	if bytes.Equal(record, row.Value) {
		return nil
	}
	if _, err := st.s.node.Store().Put(ctx, st.tenure(lattice.Hash([]byte(key))), key, row.Revision, record); err != nil {
		return fmt.Errorf("store the value: %w", err)
	}
	if !e.Loaded {
		_, err = st.merge(record, t)
	}
	return err
}

// run scans the store periodically, and after a member is removed: it may have stored a write that
// it did not live to send.
func (st *storage) run() {
	for ctx, pause := st.s.ctx, scanEvery; ctx.Err() == nil; {
		wake.SleepUnless(ctx, st.rescan, pause)
		pause = scanEvery
		for i := uint64(0); i < storeShards && st.active.Load() && ctx.Err() == nil; i++ {
			if err := st.scan(ctx, st.tenure(i)); err != nil && ctx.Err() == nil {
				st.s.warnings.Warn("cannot read durable keys from the store; retrying", "store", slog.Any("error", err))
				pause = DefaultTimeout
				break
			}
		}
	}
}

// scan merges the rows of one shard and deletes those that have expired.
func (st *storage) scan(ctx context.Context, t driver.Ownership) error {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	db := st.s.node.Store()
	for row, err := range paging.Entries(ctx, db, t.Shard) {
		if err != nil {
			return err
		}
		expired, err := st.merge(row.Value, nil)
		if err != nil && ctx.Err() == nil {
			st.s.warnings.Warn("cannot load a durable key", "store", slog.String("key", row.Key), slog.Any("error", err))
		}
		if expired {
			if _, err := db.Delete(ctx, t, row.Key, row.Revision); err != nil && !errors.Is(err, store.ErrConflict) {
				return err
			}
		}
	}
	return nil
}
