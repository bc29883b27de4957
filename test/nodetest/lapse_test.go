//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store/storetest"
)

// exclusiveWork fails its test if work of one name runs twice at a time.
type exclusiveWork struct {
	t       *testing.T
	mu      sync.Mutex
	running map[string]*troupe.Node
}

func (x *exclusiveWork) begin(name string, n *troupe.Node) (end func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if other := x.running[name]; other != nil {
		x.t.Errorf("%s starts on %v, and still runs on %v", name, n.ID(), other.ID())
	}
	x.running[name] = n
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.running[name] == n {
			delete(x.running, name)
		}
	}
}

func (x *exclusiveWork) host(name string) *troupe.Node {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.running[name]
}

// run works until ctx is done.
func (x *exclusiveWork) run(ctx context.Context, name string, n *troupe.Node) error {
	defer x.begin(name, n)()
	<-ctx.Done()
	return nil
}

// join declares one singleton and some entities for each way in which work can outlast a message.
// It returns a function that starts those that do not run yet.
func (x *exclusiveWork) join(n *troupe.Node) (startAll func()) {
	type start = actor.Start[countInstances]
	type ctx = *actor.Ctx[countInstances]
	starts := map[string]start{
		"background": func(c ctx) (actor.Behavior[countInstances], error) {
			name := c.Self().String()
			c.Background(func() error { return x.run(c, name, n) })
			return answer(c)
		},
		"cleanup": func(c ctx) (actor.Behavior[countInstances], error) {
			c.Cleanup(x.begin(c.Self().String(), n))
			return answer(c)
		},
		"handler": func(c ctx) (actor.Behavior[countInstances], error) {
			return func(c ctx, _ countInstances) error { return x.run(c, c.Self().String(), n) }, nil
		},
	}
	var refs []actor.Ref[countInstances]
	var errs []error
	for name, start := range starts {
		_, singletonErr := singleton.Join(n, singleton.Type[countInstances]{Name: name, Protocol: watchedProtocol, Start: start})
		entities, err := shard.Join(n, shard.Type[countInstances]{Name: name, Shards: 4, RebalanceEvery: -1, Protocol: watchedProtocol, Start: start})
		errs = append(errs, singletonErr, err)
		for id := range 8 {
			refs = append(refs, entities.Ref(strconv.Itoa(id)))
		}
	}
	devices := entity.InMemory[int]("device")
	touch := entity.Method(devices, "touch", increment)
	entity.OnActivate(devices, func(_ *int, c entity.Ctx) (func(), error) { return x.begin("device "+c.ID(), n), nil })
	client, err := devices.Join(n, entity.Sharding{Shards: 4, RebalanceEvery: -1})
	if err := errors.Join(append(errs, err)...); err != nil {
		x.t.Fatal(err)
	}
	return func() {
		ctx, cancel := context.WithTimeout(x.t.Context(), 10*time.Second)
		defer cancel()
		var calls sync.WaitGroup
		for i, ref := range refs {
			calls.Go(func() { _, _ = actor.Ask(ctx, ref, countInstances{}) }) // A handler that blocks never replies.
			calls.Go(func() { _, _ = touch(ctx, client, strconv.Itoa(i%8), 1) })
		}
		calls.Wait()
	}
}

func (f *fleet) joinExclusiveWork() (x *exclusiveWork, startAll []func()) {
	x = &exclusiveWork{t: f.t, running: map[string]*troupe.Node{}}
	for _, n := range f.nodes {
		startAll = append(startAll, x.join(n))
	}
	time.Sleep(5 * time.Second)
	startAll[0]()
	return x, startAll
}

// The lower of two nodes counts as the larger side, so it pauses and never stops by itself.
func TestWorkEndsBeforeItsSuccessorStarts(t *testing.T) {
	for _, size := range []int{2, 3} {
		inWorld(t, func(t *testing.T, w *world) {
			f := w.startFleet(size, defaults)
			x, startAll := f.joinExclusiveWork()
			before := len(x.running)
			f.stores[0].Set(storetest.Hang)
			f.isolate(0)
			startAll[1]()
			for name, host := range x.running {
				if host == f.nodes[0] {
					t.Errorf("%s still runs on the isolated node", name)
				}
			}
			if len(x.running) != before || before != 2+4*8 {
				t.Errorf("%d pieces of work ran before the failure, and %d run after it; want 34", before, len(x.running))
			}
		})
	}
}

// The survivors pause while a peer is silent in an outage of the store, but are not replaced.
func TestAPauseThatEndsRestartsWorkAndKeepsIdleState(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(3, defaults)
		x, _ := f.joinExclusiveWork()
		count := func() (sum int) {
			for id := range 16 {
				n, err := addVolatile(t.Context(), f.volatile[0], string(rune('a'+id)), 0)
				if err != nil {
					t.Fatal(err)
				}
				sum += n
			}
			return sum
		}
		before := count()
		setFault(f.stores, storetest.Hang)
		heal := f.isolate(2)
		time.Sleep(3500 * time.Millisecond)
		w.wantPaused(true, f.nodes)
		if host := x.host("singleton background"); host != nil {
			t.Errorf("the singleton's work runs on the paused node %v", host.ID())
		}
		heal()
		time.Sleep(10 * time.Second)
		setFault(f.stores, storetest.None)
		w.sees(time.Minute, f.nodes, f.nodes)
		if x.host("singleton background") != f.nodes[0] {
			t.Error("the singleton's work has not started again")
		}
		if after := count(); after != before || before != 16 {
			t.Errorf("the idle entities had counted %d, and count %d after the pause; want 16", before, after)
		}
	})
}

// A handler that waits for another entity has no effect meanwhile, so its state can outlast the pause.
func TestAPauseKeepsTheStateOfAnEntityThatWaitsForAReply(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(3, defaults)
		typ := entity.InMemory[int]("asking")
		add := entity.Method(typ, "add", increment)
		forward := entity.Method(typ, "forward", func(_ *int, c entity.Ctx, id string) (int, error) {
			return addDurable(entity.Repeatable(c), f.durable[0], id, 0)
		})
		client, err := typ.Join(f.nodes[0], entity.Sharding{Shards: 1})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := add(t.Context(), client, "a", 7); err != nil {
			t.Fatal(err)
		}
		setFault(f.stores, storetest.Hang)
		heal := f.isolate(2)
		time.Sleep(2 * time.Second)
		done := wake.Go(func() { _, _ = forward(t.Context(), client, "a", "not loaded") })
		time.Sleep(1500 * time.Millisecond)
		w.wantPaused(true, f.nodes)
		heal()
		time.Sleep(10 * time.Second)
		setFault(f.stores, storetest.None)
		<-done
		if got, err := add(t.Context(), client, "a", 0); got != 7 || err != nil {
			t.Errorf("after the pause, the entity has %d and %v; want 7", got, err)
		}
	})
}
