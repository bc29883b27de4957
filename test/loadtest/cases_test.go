//go:build full || acceptance

package loadtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/transport"
)

const ms = time.Millisecond

var busy, neighbour = entityIn(0, 0), entityIn(0, 1)

// host returns the node of an entity, as seen from a running node.
func (a *app) host(id string) int {
	a.t.Helper()
	from := 0
	for !a.Running(from) {
		from++
	}
	node, err := a.ask(from, id, job{}, time.Minute)
	if err != nil {
		a.t.Fatal(err)
	}
	return a.Index(node)
}

// elsewhere returns an entity that another node than host has.
func (a *app) elsewhere(host int) string {
	for s := range shards {
		if id := entityIn(s, 0); a.host(id) != host {
			return id
		}
	}
	a.t.Fatal("one node has all shards")
	return ""
}

// tell sends the jobs numbered from lo up to hi.
func (a *app) tell(from int, id string, lo, hi int, j job) {
	a.t.Helper()
	for j.Sender, j.N = "test", lo; j.N < hi; j.N++ {
		if err := a.App(from).Ref(id).Tell(a.t.Context(), j); err != nil {
			a.t.Fatalf("tell %d: %v", j.N, err)
		}
	}
}

// wantAll checks that the jobs below n were handled in order. repeats allows redelivery.
func (a *app) wantAll(id string, n int, repeats bool) {
	a.t.Helper()
	next, seen := 0, a.seen(stream{"test", id})
	for _, got := range seen {
		if got > next || got < next && !repeats {
			a.t.Fatalf("%s handled %d when %d was next", id, got, next)
		}
		next = max(next, got+1)
	}
	if next != n {
		a.t.Fatalf("%s handled %d messages, want %d", id, next, n)
	}
}

func (a *app) leave(i int) {
	if err := a.Leave(i); err != nil {
		a.t.Error(err)
	}
}

// fromBoth runs f with a sender on the busy entity's host, and with one on another node.
func fromBoth(t *testing.T, f func(t *testing.T, a *app, from, host int), vary ...func(*shard.Type[job])) {
	for offset, name := range []string{"local", "remote"} {
		t.Run(name, func(t *testing.T) {
			both(t, func(t *testing.T, a *app) {
				host := a.host(busy)
				f(t, a, (host+offset)%a.Size(), host)
			}, vary...)
		})
	}
}

func TestInterruptedHandoff(t *testing.T) {
	for offset := 1; offset <= 2; offset++ { // one of the two is the next host
		both(t, func(_ *testing.T, a *app) {
			host := a.host(busy)
			from := (host + offset) % 3
			a.tell(from, busy, 0, 2, job{Takes: 3 * time.Second})
			go func() { _ = a.Leave(host) }()
			time.Sleep(time.Second)
			a.kill(host)
			a.tell(from, busy, 2, 3, job{})
			time.Sleep(time.Minute)
			a.wantAll(busy, 3, true)
		})
	}
}

func TestLeaveTransfersTheBacklog(t *testing.T) {
	fromBoth(t, func(t *testing.T, a *app, from, host int) {
		a.tell(from, busy, 0, 600, job{Takes: 50 * ms})
		go a.leave(host)
		time.Sleep(100 * ms)
		if _, err := a.ask((host+2)%3, neighbour, job{}, time.Second); err != nil {
			t.Errorf("neighbour: %v", err)
		}
		time.Sleep(40 * time.Second)
		a.wantAll(busy, 600, false)
		if len(a.dead) > 0 {
			t.Errorf("%d dead letters, such as %v", len(a.dead), a.dead[0].Reason)
		}
	})
}

func TestMessagesOutliveTheirSenderAndThenTheirHost(t *testing.T) {
	fromBoth(t, func(t *testing.T, a *app, from, _ int) {
		a.tell(from, busy, 0, 600, job{Takes: 200 * ms})
		for i := range 3 { // a rolling restart, so that the custodians leave too
			if err := a.Restart((from + i) % 3); err != nil {
				t.Fatal(err)
			}
		}
		a.kill(a.host(neighbour))
		if len(a.seen(stream{"test", busy})) == 600 {
			t.Fatal("no backlog was left at the crash")
		}
		time.Sleep(3 * time.Minute)
		a.wantAll(busy, 600, true)
	})
}

func TestDrainServesTheAsksItWaitsFor(t *testing.T) {
	for name, j := range map[string]job{
		"async":        {Calls: []string{neighbour}, Async: true},
		"blocking":     {Calls: []string{neighbour}},
		"self":         {Calls: []string{busy}, Async: true},
		"mutual":       {Calls: []string{neighbour, busy}, Async: true},
		"other shards": {Calls: []string{entityIn(1, 0), entityIn(2, 0), neighbour, entityIn(3, 0), entityIn(0, 2)}},
	} {
		t.Run(name, func(t *testing.T) {
			both(t, func(t *testing.T, a *app) {
				host := a.host(busy)
				j.Takes = time.Second
				time.AfterFunc(100*ms, func() { a.leave(host) })
				if _, err := a.ask((host+1)%3, busy, j, 4*time.Second); err != nil {
					t.Error(err)
				}
				time.Sleep(30 * time.Second)
			})
		})
	}
}

func TestLeaveCancelsAHandlerThatOutlastsIt(t *testing.T) {
	fromBoth(t, func(_ *testing.T, a *app, from, host int) {
		a.tell(from, busy, 0, 1, job{Takes: time.Hour})
		a.tell(from, busy, 1, 10, job{})
		time.Sleep(time.Second)
		a.leave(host)
		time.Sleep(time.Second)
		a.wantAll(busy, 10, false)
	})
}

func TestTellsWaitForAFailingStart(t *testing.T) {
	for _, backoff := range []shard.Backoff{{}, {Min: -1}, {Wakes: true}} {
		fromBoth(t, func(t *testing.T, a *app, from, _ int) {
			broken := entityIn(0, 2)
			a.locked(func() { a.failStarts[neighbour], a.failStarts[broken] = 4, 1<<30 })
			a.tell(from, neighbour, 0, 100, job{})
			a.tell(from, broken, 0, 7, job{})
			time.Sleep(9 * time.Second)
			a.wantAll(neighbour, 100, false)
			var early, late int
			a.locked(func() { early = len(a.dead) })
			time.Sleep(time.Minute)
			if a.locked(func() { late = len(a.dead) }); early != 0 || late != 7 {
				t.Errorf("%d dead letters before DeliverWithin and %d after, want 0 and 7", early, late)
			}
		}, func(typ *shard.Type[job]) { typ.Backoff, typ.DeliverWithin = backoff, 10*time.Second })
	}
}

func TestAbandonedAsksAreSkipped(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, time.Hour} {
		fromBoth(t, func(t *testing.T, a *app, from, host int) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			time.AfterFunc(1010*ms, cancel)
			var all sync.WaitGroup
			for range 600 {
				all.Go(func() { _, _ = actor.Ask(ctx, a.App(from).Ref(busy), job{Sender: "test", Takes: 100 * ms}) })
			}
			all.Wait()
			if _, err := a.ask(from, busy, job{}, 300*ms); err != nil {
				t.Error(err)
			}
			ran, skipped := len(a.seen(stream{"test", busy})), a.App(host).Region().Drops()[shard.DropExpired]
			if ran > 12 || ran+int(skipped) != 600 {
				t.Errorf("%d ran and %d were skipped", ran, skipped)
			}
		})
	}
}

func TestForwardedAsksAreNotSkipped(t *testing.T) {
	fromBoth(t, func(t *testing.T, a *app, from, host int) {
		for _, next := range []string{neighbour, a.elsewhere(host)} {
			a.tell(from, next, 0, 1, job{Takes: 2 * time.Second})
			time.Sleep(100 * ms) // messages from different nodes have no order, so let this one start
			_, err := a.ask(from, busy, job{Forward: next}, time.Second)
			time.Sleep(3 * time.Second)
			if got := a.seen(stream{"forwarded", next}); err == nil || len(got) != 1 {
				t.Errorf("%s handled %v after the ask ended with %v", next, got, err)
			}
		}
	})
}

func TestBackpressureReachesOnlyTheBusyEntity(t *testing.T) {
	both(t, func(t *testing.T, a *app) {
		host := a.host(busy)
		other := a.elsewhere(host)
		for from := range 3 {
			n := 0
			for ; a.App(from).Ref(busy).Tell(t.Context(), job{Takes: time.Hour}) == nil; n++ {
				if n > 2000 {
					t.Fatal("no backpressure")
				}
			}
		}
		for from := range 3 {
			for _, id := range []string{neighbour, other} {
				if _, err := a.ask(from, id, job{}, 100*ms); err != nil {
					t.Errorf("from node %d: %v", from, err)
				}
			}
		}
	}, func(typ *shard.Type[job]) { typ.Buffer, typ.Mailbox = 1000, 100 })
}

func TestBytesAreBounded(t *testing.T) {
	check := func(t *testing.T, a *app, from int) {
		ref := a.App(from).Ref(busy)
		if err := ref.Tell(t.Context(), job{Payload: make([]byte, 17<<20)}); !errors.Is(err, transport.ErrTooLarge) {
			t.Errorf("17 MiB: %v", err)
		}
		j, accepted := job{Takes: time.Hour, Payload: make([]byte, 1<<20)}, 0
		err := ref.Tell(t.Context(), j)
		for ; err == nil && accepted < 100; accepted++ {
			err = ref.Tell(t.Context(), j)
		}
		if accepted != 17 || !errors.Is(err, actor.ErrFull) || !strings.Contains(fmt.Sprint(err), "BufferBytes") {
			t.Errorf("accepted %d MiB, then %v", accepted, err)
		}
	}
	small := func(typ *shard.Type[job]) { typ.BufferBytes = 20 << 20 }
	fromBoth(t, func(t *testing.T, a *app, from, _ int) { check(t, a, from) }, small)
	both(t, func(t *testing.T, a *app) { check(t, a, 0) }, small, func(typ *shard.Type[job]) { typ.Role = "absent" })
}

func TestBlockingSelfAskFailsAtOnce(t *testing.T) {
	fromBoth(t, func(t *testing.T, a *app, from, _ int) {
		if _, err := a.ask(from, busy, job{Calls: []string{busy}}, time.Second); !errors.Is(err, actor.ErrSelfAsk) {
			t.Errorf("got %v, want ErrSelfAsk", err)
		}
	})
}

func TestOnlyBlockedHandlersAreReported(t *testing.T) {
	both(t, func(t *testing.T, a *app) {
		host := a.host(busy)
		a.tell(host, busy, 0, 1, job{Takes: time.Minute})
		a.tell(host, neighbour, 0, 100, job{Takes: 2 * time.Second})
		time.Sleep(50 * time.Second)
		if got := a.App(host).Region().OverdueWaits(); len(got) != 1 || !strings.Contains(got[0].Wait.Why, busy) {
			t.Errorf("troubles: %v", got)
		}
		time.Sleep(20 * time.Second)
		if got := a.App(host).Region().OverdueWaits(); len(got) != 0 {
			t.Errorf("troubles after the handler returned: %v", got)
		}
	})
}

func TestTimeoutsNameTheStage(t *testing.T) {
	fromBoth(t, func(t *testing.T, a *app, from, host int) {
		var got []actor.Stage
		ask := func(j job) {
			_, err := a.ask(from, busy, j, time.Second)
			if failed, ok := errors.AsType[*actor.AskError](err); ok {
				got = append(got, failed.Stage)
			}
		}
		ask(job{Silent: true})
		ask(job{Takes: time.Hour})
		ask(job{})
		from = (host + 1) % 3
		a.tell(from, neighbour, 0, 1, job{}) // learns the home
		time.Sleep(time.Second)
		a.Partition(host)
		ask(job{})
		if want := []actor.Stage{actor.StageNoReply, actor.StageRunning, actor.StageQueued, actor.StageUnreachable}; !slices.Equal(got, want) {
			t.Errorf("stages %v, want %v", got, want)
		}
	})
}

func TestAskEndsWhenItsGoFunctionIsCancelled(t *testing.T) {
	fromBoth(t, func(t *testing.T, a *app, from, host int) {
		other := a.elsewhere(host)
		a.tell((host+1)%3, other, 0, 1, job{Takes: time.Hour})
		time.Sleep(time.Second)
		time.AfterFunc(time.Second, func() { a.leave(host) })
		_, err := a.ask(from, busy, job{Calls: []string{other}, Async: true}, time.Minute)
		if !errors.Is(err, actor.ErrNoReply) || actor.FateOf(err) != actor.Handled {
			t.Errorf("got %v, want ErrNoReply for a handled request", err)
		}
		time.Sleep(30 * time.Second)
	})
}

func TestDeferredReplySurvivesAnInterruptedHandoff(t *testing.T) {
	both(t, func(t *testing.T, a *app) {
		host := a.host(busy)
		from, other := (host+1)%3, a.elsewhere(host)
		a.tell(from, other, 0, 1, job{Takes: 10 * time.Second})
		time.Sleep(time.Second)
		time.AfterFunc(time.Second, func() { _ = a.Leave(host) })
		time.AfterFunc(2*time.Second, func() { a.kill(host) })
		if _, err := a.ask(from, busy, job{Calls: []string{other}, Async: true}, time.Minute); err != nil {
			t.Error(err)
		}
	})
}

func TestLeaveOutlastsAnotherNodesSlowHandoff(t *testing.T) {
	both(t, func(t *testing.T, a *app) {
		host := a.host(busy)
		from := (host + 1) % 3
		a.tell(from, busy, 0, 1, job{Takes: 40 * time.Second})
		time.Sleep(time.Second)
		if err := shard.Drain(t.Context(), a.Node(host), a.Node(host).ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		a.tell(from, busy, 1, 10, job{})
		a.leave(from)
		time.Sleep(time.Minute)
		a.wantAll(busy, 10, false)
	})
}

// No host remains, so some messages are never acknowledged and some asks never answered.
func TestAllNodesLeaveQuicklyUnderTraffic(t *testing.T) {
	for _, traffic := range []string{"tells", "asks", "calls between entities"} {
		for _, apart := range []time.Duration{0, 20 * ms, 300 * ms} {
			t.Run(fmt.Sprintf("%s/%v apart", traffic, apart), func(t *testing.T) {
				both(t, func(t *testing.T, a *app) {
					var all sync.WaitGroup
					for i := range a.Size() {
						a.Network().Delay(a.Address(i), a.Address((i+1)%3), 3*ms)
						all.Go(func() { a.keepSending(i, traffic, &all) })
						all.Go(func() {
							time.Sleep(time.Second + time.Duration(i)*apart)
							began := time.Now()
							if a.leave(i); time.Since(began) > 4*time.Second {
								t.Errorf("node %d took %v to leave", i, time.Since(began))
							}
						})
					}
					all.Wait()
				})
			})
		}
	}
}

func TestLeaveDoesNotWaitToReplyToANodeThatHasEnded(t *testing.T) {
	both(t, func(t *testing.T, a *app) {
		last, asker := a.Node(1), a.Node(2)
		var replied time.Time
		err := last.OnLeave("late reply", func(context.Context) error {
			<-asker.Done()
			replied = time.Now()
			return remote.Of(last).Replier(asker.ID(), 1).Reply([]byte("late"))
		})
		if err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for i := range a.Size() {
			all.Go(func() { a.leave(i) })
		}
		all.Wait()
		if took := time.Since(replied); took > time.Second {
			t.Errorf("the node ended %v after its last reply", took)
		}
	})
}

// keepSending sends to all shards until the node has stopped. Failures are expected near the end.
func (a *app) keepSending(from int, traffic string, asks *sync.WaitGroup) {
	for n := 0; a.Running(from); n++ {
		id, j := entityIn(n%shards, 0), job{Takes: 5 * ms}
		if traffic == "calls between entities" {
			j.Calls = []string{entityIn((n+1+from)%shards, 1)}
		}
		if traffic == "asks" {
			asks.Go(func() { _, _ = a.ask(from, id, j, time.Minute) })
		} else {
			_ = a.App(from).Ref(id).Tell(a.t.Context(), j)
		}
		time.Sleep(5 * ms)
	}
}

func TestLastNodesWaitForRunningAsks(t *testing.T) {
	both(t, func(t *testing.T, a *app) {
		wait := a.askForever((a.host(busy)+1)%3, busy, job{Takes: 8 * time.Second})
		time.Sleep(time.Second)
		var all sync.WaitGroup
		for i := range a.Size() {
			all.Go(func() { a.leave(i) })
		}
		if err := wait(time.Minute); err != nil {
			t.Error(err)
		}
		all.Wait()
	})
}

// A drain starts an entity for an ask, and its Start fails while the backlog is being passed to it.
// That race needs two processors.
func TestBacklogKeepsItsOrderWhenAStartFailsDuringADrain(t *testing.T) {
	const backlog = 5000
	for range 3 {
		fromBoth(t, func(_ *testing.T, a *app, from, host int) {
			failing := entityIn(0, 2)
			a.locked(func() { a.failStarts[failing] = 2 })
			a.tell(from, failing, 0, backlog, job{})
			a.tell(from, busy, 0, 1, job{Takes: 30 * ms, Calls: []string{failing}})
			time.Sleep(10 * ms)
			a.leave(host)
			time.Sleep(10 * time.Second)
			a.wantAll(failing, backlog, false)
		})
	}
}
