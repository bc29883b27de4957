//go:build full || acceptance

package loadtest

import (
	"context"
	"errors"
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
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A chore is the argument of a task or a request.
type chore struct {
	Takes   time.Duration
	Fails   int // attempts
	Request bool
}

// A step is an event of a board: a task was started, was cancelled or has ended.
type step struct {
	What string
	Task entity.TaskID
	Err  string
}

type board struct{ Steps []step }

func (b *board) open() (tasks []entity.TaskID) {
	for _, s := range b.Steps {
		if s.What == "started" {
			tasks = append(tasks, s.Task)
		} else {
			tasks = slices.DeleteFunc(tasks, func(id entity.TaskID) bool { return id == s.Task })
		}
	}
	return tasks
}

type taskRun struct {
	*run
	db      *flakyJournal
	start   entity.Op[board, chore, entity.TaskID]
	cancel  entity.Op[board, int, entity.None]
	erase   entity.Op[board, entity.None, entity.None]
	steps   entity.ViewOp[board, entity.None, []step]
	count   entity.Op[int, int, int]
	clients sync.Map // *troupe.Node to taskClients
}

type taskClients struct {
	boards  *entity.Client[board]
	counter *entity.Client[int]
}

// TestRandomTaskWorkload applies the faults of TestRandomWorkload to tasks, requests and watches.
// Every task gives exactly one result unless it is cancelled or its entity deleted, and every reader
// sees every event once and in order.
func TestRandomTaskWorkload(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+seedCount()/4; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newTaskRun(t, seed)
				ctx, stop := context.WithCancel(t.Context())
				var checks []func()
				var requests atomic.Int64
				for i := range shards {
					checks = append(checks, r.startBoard(ctx, entityIn(i, 2), i == 0, &requests))
				}
				for range 1 + r.random.IntN(2) {
					time.Sleep(r.upTo(3 * time.Second))
					r.disturb(5 * time.Millisecond)
				}
				r.work.Wait()
				time.Sleep(3 * time.Minute)
				if left, err := r.db.Messages(ctx, r.Node(0).Name(), driver.Position{}, 5); len(left) > 0 || err != nil {
					t.Errorf("work is left without traffic: %+v, %v", left, err)
				}
				for _, check := range checks {
					check()
				}
				if n, err := r.count(ctx, r.on(0).counter, "counter", 0); err != nil || int64(n) != requests.Load() {
					t.Errorf("%d requests were applied, want %d; error %v", n, requests.Load(), err)
				}
				stop()
				time.Sleep(time.Second)
			})
		})
	}
}

func newTaskRun(t *testing.T, seed int) *taskRun {
	r := &taskRun{run: &run{app: &app{t: t, crashed: map[troupe.ID]bool{}}, random: rand.New(rand.NewPCG(uint64(seed), 3))}, db: &flakyJournal{Memory: store.NewMemory()}}
	boards := entity.EventSourced("board", func(b *board, e any) { b.Steps = append(b.Steps, e.(step)) }, entity.Event[step]("step"))
	counter := entity.Stored[int]("counter")
	task := entity.NewTask[chore, int]("chore", entity.Attempts(3), entity.Parallel(8))
	r.count = entity.Method(counter, "count", func(n *int, _ entity.Ctx, add int) (int, error) {
		*n += add
		return *n, nil
	})
	ended := entity.Method(boards, "ended", func(_ *board, c entity.Ctx, result entity.Result[int]) (entity.None, error) {
		c.Emit(step{"ended", result.Task, fmt.Sprint(result.Err)})
		return entity.None{}, nil
	})
	r.start = entity.Method(boards, "start", func(_ *board, c entity.Ctx, work chore) (id entity.TaskID, _ error) {
		if work.Request {
			id = entity.Request(c, r.count, "counter", 1, ended)
		} else {
			id = entity.Start(c, task, work, ended)
		}
		c.Emit(step{"started", id, fmt.Sprint(work.Fails >= 3 && !work.Request)})
		return id, nil
	})
	r.cancel = entity.Method(boards, "cancel", func(b *board, c entity.Ctx, n int) (entity.None, error) {
		if open := b.open(); len(open) > 0 {
			c.CancelTask(open[n%len(open)])
			c.Emit(step{What: "cancelled", Task: open[n%len(open)]})
		}
		return entity.None{}, nil
	})
	r.erase = entity.Method(boards, "erase", func(_ *board, c entity.Ctx, _ entity.None) (entity.None, error) {
		c.Delete()
		return entity.None{}, nil
	})
	r.steps = entity.View(boards, "steps", func(b *board, _ entity.None) ([]step, error) { return b.Steps, nil })
	sharding := entity.Sharding{Shards: shards}
	if seed%2 == 1 {
		sharding.Ring = new(shard.Ring)
	}
	r.Cluster = troupetest.New(t, 4, func(node *troupe.Node) (*shard.Entities[job], error) {
		var c taskClients
		var errs [3]error
		errs[0] = task.Join(node, doChore, sharding)
		c.counter, errs[1] = counter.Join(node, sharding)
		c.boards, errs[2] = boards.Join(node, sharding)
		r.clients.Store(node, c)
		return nil, errors.Join(errs[:]...)
	}, func(_ int, cfg *troupe.Config) {
		if cfg.Store = r.db; *verbose {
			cfg.Log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
		}
	})
	time.Sleep(3 * time.Second)
	return r
}

func doChore(ctx context.Context, c chore) (int, error) {
	select {
	case <-time.After(c.Takes):
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	if entity.TaskAttempt(ctx) <= c.Fails {
		return 0, errors.New("busy")
	}
	return 1, nil
}

// on returns the clients of the first running node from the given one on.
func (r *taskRun) on(node int) taskClients {
	for ; !r.Running(node % r.Size()); node++ {
		time.Sleep(time.Millisecond)
	}
	c, _ := r.clients.Load(r.Node(node % r.Size()))
	return c.(taskClients)
}

// startBoard starts a writer and two readers. With erase, the writer ends by deleting the board.
func (r *taskRun) startBoard(ctx context.Context, id string, erase bool, requests *atomic.Int64) (check func()) {
	random, from := rand.New(rand.NewPCG(r.random.Uint64(), 0)), r.random.IntN(r.Size())
	var started []entity.TaskID
	r.work.Go(func() {
		for n := range 20 {
			time.Sleep(time.Duration(random.IntN(600)) * time.Millisecond)
			work := chore{pick(random, 0, 0, 50*time.Millisecond, time.Second, 8*time.Second), pick(random, 0, 0, 0, 1, 3), random.IntN(4) == 0}
			if work.Request {
				requests.Add(1)
			}
			for try := from; ; try++ {
				if task, err := r.start(entity.WithKey(ctx, fmt.Sprint(n)), r.on(try).boards, id, work); err == nil {
					started = append(started, task)
					break
				}
			}
			if random.IntN(5) == 0 {
				_, _ = r.cancel(ctx, r.on(from).boards, id, n)
			}
		}
		for try := from; erase; try++ {
			_, err := r.erase(entity.WithKey(ctx, "erase"), r.on(try).boards, id, entity.None{})
			erase = err != nil
		}
	})
	erased := erase
	var mu sync.Mutex
	var followed, watched []step
	go func() {
		for try, after := from+1, int64(0); ctx.Err() == nil && !erased; try++ {
			for e, err := range projection.Follow(ctx, r.on(try).boards, id, after) {
				if err == nil {
					mu.Lock()
					followed, after = append(followed, e.Value.(step)), e.Seq
					mu.Unlock()
				}
			}
		}
	}()
	go func() {
		for try, after := from+2, int64(0); ctx.Err() == nil; try++ {
			for u, err := range r.steps.Watch(ctx, r.on(try).boards, id, entity.None{}, after) {
				if err != nil {
					break
				}
				mu.Lock()
				if !u.Deleted && (u.Seq < after || len(u.Value) < len(watched) || !slices.Equal(u.Value[:len(watched)], watched)) {
					r.t.Errorf("%s: the watch went from %v to %v", id, watched, u.Value)
				}
				watched, after = u.Value, u.Seq
				mu.Unlock()
			}
		}
	}()
	return func() {
		steps, err := r.steps(ctx, r.on(0).boards, id, entity.None{})
		mu.Lock()
		defer mu.Unlock()
		if err != nil || !slices.Equal(steps, followed) || !slices.Equal(steps, watched) {
			r.t.Errorf("%s: stored %v, followed %v, watched %v; error %v", id, steps, followed, watched, err)
		}
		for i := 0; !erased && i < len(started); i++ {
			own := slices.DeleteFunc(slices.Clone(steps), func(s step) bool { return s.Task != started[i] })
			if len(own) != 2 || own[1].What == "ended" && own[0].Err != fmt.Sprint(own[1].Err != "<nil>") {
				r.t.Errorf("%s: task %d has the steps %v", id, i, own)
			}
		}
	}
}
