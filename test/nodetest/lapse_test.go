//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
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

func (x *exclusiveWork) hosts() map[string]*troupe.Node {
	x.mu.Lock()
	defer x.mu.Unlock()
	return maps.Clone(x.running)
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
		"loop": actor.Loop(func(in *actor.Inbox[countInstances]) error { return x.run(in.Ctx, in.Self().String(), n) }),
		"start": func(c ctx) (actor.Behavior[countInstances], error) {
			return nil, errors.Join(x.run(c, c.Self().String(), n), c.Err())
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
			before := len(x.hosts())
			f.stores[0].Set(storetest.Hang)
			f.isolate(0)
			startAll[1]()
			after := x.hosts()
			for name, host := range after {
				if host == f.nodes[0] {
					t.Errorf("%s still runs on the isolated node", name)
				}
			}
			if len(after) != before || before != 4+6*8 {
				t.Errorf("%d pieces of work ran before the failure, and %d run after it; want 52", before, len(after))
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

// briefLapse lets the permission of all nodes lapse, although none is replaced.
func (f *fleet) briefLapse() {
	setFault(f.stores, storetest.Hang)
	heal := f.isolate(2)
	time.Sleep(4 * time.Second)
	f.wantPaused(true, f.nodes)
	heal()
	time.Sleep(2 * time.Second)
	setFault(f.stores, storetest.None)
}

func TestAPauseThatEndsFailsNoCallOfADurableEntity(t *testing.T) {
	type account struct {
		Cents int
		Notes string
	}
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(3, defaults)
		typ := entity.Stored[account]("account")
		add := entity.Method(typ, "add", func(a *account, _ entity.Ctx, cents int) (int, error) {
			a.Cents, a.Notes = a.Cents+cents, strings.Repeat("A large state is counted towards the memory limit. ", 50)
			return a.Cents, nil
		})
		pay := entity.Transaction(typ, "pay", func(a *account, c entity.Ctx, to string) (int, error) {
			a.Cents--
			return add(c, typ.On(c), to, 1)
		})
		client, err := typ.Join(f.nodes[0], entity.Sharding{Shards: 4})
		if err != nil {
			t.Fatal(err)
		}
		var calls sync.WaitGroup
		for i := range 20 {
			from, to := "from"+strconv.Itoa(i), "to"+strconv.Itoa(i)
			_, fromErr := add(t.Context(), client, from, 10)
			_, toErr := add(t.Context(), client, to, 10)
			calls.Go(func() {
				time.Sleep(time.Duration(i) * 150 * time.Millisecond)
				call := func() (int, error) { return add(t.Context(), client, to, 1) }
				if i%2 == 0 {
					call = func() (int, error) { return pay(t.Context(), client, from, to) }
				}
				if got, err := call(); got != 11 || errors.Join(fromErr, toErr, err) != nil {
					t.Errorf("call %d = %d, %v; want 11", i, got, errors.Join(fromErr, toErr, err))
				}
			})
		}
		f.briefLapse()
		calls.Wait()
	})
}

func TestARememberedEntityThatStopsAtItsInterruptionStartsAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(3, defaults)
		var starts atomic.Int64
		jobs, err := shard.Join(f.nodes[0], shard.Type[countInstances]{
			Name: "job", Shards: 1, Remember: true, Protocol: watchedProtocol,
			Start: func(*actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
				starts.Add(1)
				return func(c *actor.Ctx[countInstances], _ countInstances) error {
					defer c.Stop()
					<-c.Done()
					return c.Err()
				}, nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		_, _ = actor.AskWithin(t.Context(), jobs.Ref("a"), countInstances{}, 5*time.Second) // It never replies.
		f.briefLapse()
		time.Sleep(20 * time.Second)
		if got := starts.Load(); got != 2 {
			t.Errorf("the entity has started %d times, want twice", got)
		}
	})
}

func TestAHandlerDoesNotGoOnAfterAnAskOnAReplacedNode(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		f := w.startFleet(3, defaults)
		mute, muteErr := actor.Spawn(f.nodes[0], "mute", func(*actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
			return func(*actor.Ctx[countInstances], countInstances) error { return nil }, nil
		})
		var effects atomic.Int64
		pollers, err := shard.Join(f.nodes[0], shard.Type[countInstances]{
			Name: "poller", Shards: 1, Protocol: watchedProtocol,
			Start: func(*actor.Ctx[countInstances]) (actor.Behavior[countInstances], error) {
				return func(c *actor.Ctx[countInstances], _ countInstances) error {
					for ; c.Err() == nil; effects.Add(1) {
						_, _ = actor.AskWithin(c, mute, countInstances{}, time.Second)
					}
					return c.Err()
				}, nil
			},
		})
		if err := errors.Join(muteErr, err); err != nil {
			t.Fatal(err)
		}
		_, _ = actor.AskWithin(t.Context(), pollers.Ref("a"), countInstances{}, 5*time.Second) // It never replies.
		f.stores[0].Set(storetest.Hang)
		f.isolate(0)
		time.Sleep(3 * time.Second)
		before := effects.Load()
		time.Sleep(10 * time.Second)
		if after := effects.Load(); after != before || before == 0 {
			t.Errorf("the handler had %d effects when its node's permission lapsed, and %d later", before, after)
		}
	})
}

func TestTheSurvivorOfTwoKillsDoesNotPause(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		f := w.startFleet(3, defaults)
		f.nodes[1].Kill()
		f.nodes[2].Kill()
		w.wantNoPause(30*time.Second, f.nodes[:1])
		w.sees(time.Second, f.nodes[:1], f.nodes[:1])
	})
}

// stallingLog blocks the node's loop once, when that reports an unreachable member.
type stallingLog struct {
	slog.Handler
	once sync.Once
}

func (*stallingLog) Enabled(context.Context, slog.Level) bool { return true }

func (l *stallingLog) WithAttrs([]slog.Attr) slog.Handler { return l }

func (l *stallingLog) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "member unreachable" {
		l.once.Do(func() { time.Sleep(12 * time.Second) })
	}
	return nil
}

// The stall restarts the resolver's wait, so the node stops only after the others' margin.
func TestWithoutAStoreAStalledNodeEndsItsWorkInTime(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.change = func(c *troupe.Config) {
			if c.Listen == "n1:2552" {
				c.Log = slog.New(&stallingLog{Handler: slog.DiscardHandler})
			}
		}
		f := &fleet{world: w, nodes: w.startAll(3)}
		x, _ := f.joinExclusiveWork()
		f.isolate(0)
		time.Sleep(time.Minute)
		if host := x.host("singleton background"); host != f.nodes[1] {
			t.Error("the singleton has not moved")
		}
	})
}
