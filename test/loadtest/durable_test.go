package loadtest

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

type entry struct {
	Sender, N int
	Takes     time.Duration
}

// A ledger lists the numbers applied for each sender.
type ledger struct{ Seen [12][]int }

func (l *ledger) apply(event any) {
	e := event.(entry)
	l.Seen[e.Sender] = append(l.Seen[e.Sender], e.N)
}

// poisoned is an entity whose writes the store rejects or never finishes, throughout a run.
var poisoned = entityIn(0, 1)

// flakyJournal has slow commits, of which some lose their request or their answer.
type flakyJournal struct {
	*store.Memory
	commits atomic.Int64
}

func (j *flakyJournal) Commit(ctx context.Context, b driver.Batch) (err error) {
	n := j.commits.Add(1)
	if slices.ContainsFunc(b.Writes, func(w driver.Write) bool { return w.Entity == poisoned }) {
		if n%2 == 0 {
			<-ctx.Done()
		}
		return store.ErrUnknown
	}
	time.Sleep(time.Duration(n%7) * 10 * time.Millisecond)
	if n%11 != 0 {
		err = j.Memory.Commit(ctx, b)
	}
	time.Sleep(time.Duration(n%5) * 50 * time.Millisecond)
	if n%11 < 2 {
		return store.ErrUnknown
	}
	return err
}

type durableRun struct {
	*run
	record  entity.Op[ledger, entry, int]
	read    entity.Op[ledger, int, []int]
	clients sync.Map // by *troupe.Node
}

// TestRandomDurableWorkload applies the faults of TestRandomWorkload to durable entities. No fault
// may repeat or reorder a command, or lose one whose sender survived or saw the reply.
func TestRandomDurableWorkload(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+seedCount()/2; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newDurableRun(t, seed)
				var checks []func()
				for sender := range len(ledger{}.Seen) {
					checks = append(checks, r.startDurableSender(sender))
				}
				if seed%3 == 0 {
					time.Sleep(r.upTo(time.Second))
					_ = r.record.Tell(t.Context(), r.client(r.Node(0)), poisoned, entry{})
				}
				time.Sleep(r.upTo(2 * time.Second))
				r.disturb(5 * time.Millisecond)
				r.work.Wait()
				time.Sleep(time.Minute)
				for _, check := range checks {
					check()
				}
			})
		})
	}
}

func newDurableRun(t *testing.T, seed int) *durableRun {
	return newDurableRunOn(t, seed, &flakyJournal{Memory: store.NewMemory()})
}

func newDurableRunOn(t *testing.T, seed int, db store.Store) *durableRun {
	r := &durableRun{run: &run{app: &app{t: t, crashed: map[troupe.ID]bool{}}, random: rand.New(rand.NewPCG(uint64(seed), 2))}}
	typ, sourced := entity.Stored[ledger]("ledger"), seed%4 < 2
	if sourced {
		typ = entity.EventSourced("ledger", (*ledger).apply, entity.Event[entry]("entry"), entity.SnapshotEvery(20))
	}
	r.record = entity.Method(typ, "record", func(l *ledger, c entity.Ctx, e entry) (int, error) {
		if time.Sleep(e.Takes); sourced {
			c.Emit(e)
		} else {
			l.apply(e)
		}
		return e.N, nil
	})
	r.read = entity.Method(typ, "read", func(l *ledger, _ entity.Ctx, sender int) ([]int, error) { return l.Seen[sender], nil })
	sharding := entity.Sharding{Shards: shards, ShardOf: shardOf}
	if seed%2 == 1 {
		sharding.Ring = new(shard.Ring)
	}
	r.Cluster = troupetest.New(t, 4, func(node *troupe.Node) (*shard.Entities[job], error) {
		client, err := typ.Join(node, sharding)
		r.clients.Store(node, client)
		return nil, err
	}, func(_ int, cfg *troupe.Config) {
		if cfg.Store = db; *verbose {
			cfg.Log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
		}
	})
	time.Sleep(3 * time.Second)
	return r
}

func (r *durableRun) client(node *troupe.Node) *entity.Client[ledger] {
	client, _ := r.clients.Load(node)
	return client.(*entity.Client[ledger])
}

func (r *durableRun) startDurableSender(sender int) (check func()) {
	ctx, node, id := r.t.Context(), r.Node(r.random.IntN(r.Size())), entityIn(r.random.IntN(shards), 0)
	takes, gap := r.upTo(100*time.Millisecond), pick(r.random, 0, 20*time.Millisecond, 200*time.Millisecond)
	askEvery := pick(r.random, 1, 5, 100)
	var answered, sent []int
	r.work.Go(func() {
		for n := 1; n <= 50 && node.Err() == nil; n++ {
			time.Sleep(gap)
			if e := (entry{sender, n, takes}); n%askEvery != 0 {
				if r.record.Tell(ctx, r.client(node), id, e) == nil {
					sent = append(sent, n)
				}
			} else if got, err := r.record(ctx, r.client(node), id, e); err == nil {
				answered = append(answered, got)
			}
		}
	})
	return func() {
		seen, err := r.read(ctx, r.client(r.Node(0)), id, sender)
		if !r.crashed[node.ID()] {
			answered = append(answered, sent...)
		}
		lost := slices.DeleteFunc(answered, func(n int) bool { return slices.Contains(seen, n) })
		if err != nil || len(lost) > 0 || !slices.IsSorted(seen) || len(slices.Compact(slices.Clone(seen))) != len(seen) {
			r.t.Errorf("sender %d on %v to %s: lost %v; applied %v; error %v", sender, node.ID(), id, lost, seen, err)
		}
	}
}
