package engine

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const verifyEvery = 3 * time.Second

var errReload = fmt.Errorf("%w: the entity reloads its state", store.ErrRewound)

// rewinds counts how often the database was found to have returned to an earlier state. An entity
// that was loaded in an earlier generation restarts before its next command.
type rewinds struct {
	generation atomic.Uint32
	claimed    syncmap.Map // shard ID to its latest reclaim
}

type reclaim struct {
	epoch      driver.Epoch
	generation uint32
}

// rewound starts a new generation, unless that has happened since the evidence was gathered.
func (j *Journal) rewound(generation uint32, evidence error) {
	if j.rewinds.generation.CompareAndSwap(generation, generation+1) {
		j.log.Error("the database has lost acknowledged commits; reloading all entities", slog.Any("error", evidence))
		j.observed.Rewound("entities of type "+j.ring.Type+" reload their state", evidence)
	}
}

// claim claims a shard. After a rewind it does so again, because the claim may be lost.
func (j *Journal) claim(ctx context.Context, owner driver.Owner, generation uint32) error {
	if err := owner.Claim(ctx); err != nil || generation == 0 {
		return err
	}
	t := owner.Owned()
	if done, _ := j.rewinds.claimed.Load(t.Shard.ID); done == (reclaim{t.Epoch, generation}) {
		return nil
	}
	if err := owner.Check(j.node.Store().Claim(ctx, t)); err != nil {
		return err
	}
	j.rewinds.claimed.Store(t.Shard.ID, reclaim{t.Epoch, generation})
	return nil
}

// remembered reports whether the store must still know a batch, which may be nil.
func (a *appliedBatch) remembered(generation uint32) bool {
	return a != nil && a.generation == generation && time.Since(a.at) <= driver.WriterTTL/2
}

// verify notices a rewind while entities are only read. All writers of all types are checked at the same
// moment, so that the store can answer them with one query.
func (j *Journal) verify(db driver.Witness) {
	untilNext := func() time.Duration { return wake.Until(time.Now().Truncate(verifyEvery).Add(verifyEvery)) }
	jobs.Job{First: untilNext(), ForCalls: true}.Run(j.node, func(p *jobs.Pass) {
		var checks sync.WaitGroup
		for _, want := range append(j.foreign.latest(), j.commits.lastBatches()...) {
			if want.remembered(j.rewinds.generation.Load()) {
				checks.Go(func() { j.verifyBatch(db, want) })
			}
		}
		checks.Wait()
		p.Next = untilNext()
	})
}

func (j *Journal) verifyBatch(db driver.Witness, want *appliedBatch) {
	_ = j.request(func(ctx context.Context) error { // request counts a failure
		last, err := db.LastBatch(ctx, want.writer)
		if err == nil && last < want.number {
			j.rewound(want.generation, fmt.Errorf("%w: a writer's last batch is %d, not %d", store.ErrRewound, last, want.number))
		}
		return err
	})
}

// foreignBatches has the last batch of each writer of transactions that has changed entities of this node.
type foreignBatches struct {
	mu       sync.Mutex
	byWriter map[string]*appliedBatch
	pruned   time.Time
}

func (f *foreignBatches) add(writer string, number int64, generation uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if f.byWriter == nil {
		f.byWriter = map[string]*appliedBatch{}
	}
	if now.Sub(f.pruned) > time.Minute { // a database that has lost a much older batch has lost this one too
		maps.DeleteFunc(f.byWriter, func(_ string, a *appliedBatch) bool { return a.at.Before(f.pruned) })
		f.pruned = now
	}
	if last := f.byWriter[writer]; last == nil || last.number < number || last.generation < generation {
		f.byWriter[writer] = &appliedBatch{writer, number, generation, now}
	}
}

func (f *foreignBatches) latest() []*appliedBatch {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Values(f.byWriter))
}
