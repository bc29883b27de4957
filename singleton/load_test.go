//go:build full || acceptance

package singleton_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

type job struct {
	N     int
	Pad   []byte
	Reply actor.Reply[[]int]
}

func (j job) WithReply(r actor.Reply[[]int]) job { j.Reply = r; return j }

var jobs = wire.MustProtocol[job](wire.Request("job", job{}))

type workers = *troupetest.Cluster[actor.Ref[job]]

func behaving(b actor.Behavior[job]) actor.Start[job] {
	return func(*actor.Ctx[job]) (actor.Behavior[job], error) { return b, nil }
}

// startWorker runs a singleton on node 0 of three.
func startWorker(t *testing.T, typ singleton.Type[job], options ...troupetest.Option) workers {
	t.Helper()
	typ.Name, typ.Protocol = "worker", jobs
	c := troupetest.New(t, 3, func(n *troupe.Node) (actor.Ref[job], error) {
		s, err := singleton.Join(n, typ)
		if err != nil {
			return actor.Ref[job]{}, err
		}
		return s.Ref(), nil
	}, options...)
	time.Sleep(2 * time.Second)
	return c
}

// startServed runs a served actor on node 0 of three.
func startServed(t *testing.T, typ singleton.Type[job], options ...troupetest.Option) workers {
	t.Helper()
	var host troupe.ID
	return troupetest.New(t, 3, func(n *troupe.Node) (actor.Ref[job], error) {
		if host.IsZero() {
			host = n.ID()
		}
		ref, err := actor.Spawn(n, "worker", typ.Start)
		return troupe.Remote(n, host, "worker", jobs), errors.Join(err, troupe.Serve(n, "worker", ref, jobs))
	}, options...)
}

// everyRoute runs a test against a singleton and a served actor, from their node and another.
func everyRoute(t *testing.T, test func(t *testing.T, start func(actor.Behavior[job]) workers, from int)) {
	for name, start := range map[string]func(*testing.T, singleton.Type[job], ...troupetest.Option) workers{"singleton": startWorker, "served": startServed} {
		for from := range 2 {
			t.Run(fmt.Sprint(name, " from ", from), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					test(t, func(b actor.Behavior[job]) workers {
						return start(t, singleton.Type[job]{Start: behaving(b)}, func(_ int, c *troupe.Config) { c.Roundtrip, c.MaxFrame = true, 1<<20 })
					}, from)
				})
			})
		}
	}
}

func askJob(ref actor.Ref[job], n int, within time.Duration) ([]int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	return actor.Ask(ctx, ref, job{N: n})
}

func tellJobs(t *testing.T, ref actor.Ref[job], from, to int) {
	t.Helper()
	for n := from; n < to; n++ {
		if err := ref.Tell(t.Context(), job{N: n}); err != nil {
			t.Error(err)
		}
	}
}

// A journal records the jobs that were completed.
type journal struct {
	work time.Duration
	mu   sync.Mutex
	done []int
}

func (j *journal) handle(c *actor.Ctx[job], m job) error {
	select {
	case <-time.After(j.work):
	case <-c.Done():
		return c.Err()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.done = append(j.done, m.N)
	return m.Reply.Send(c, nil)
}

// ordered returns the jobs, and fails the test if one was repeated or overtaken.
func (j *journal) ordered(t *testing.T) []int {
	t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := 1; i < len(j.done); i++ {
		if j.done[i] <= j.done[i-1] {
			t.Fatalf("job %d after job %d", j.done[i], j.done[i-1])
		}
	}
	return slices.Clone(j.done)
}

func TestLeavePassesOnTheBacklogInOrder(t *testing.T) {
	for name, tt := range map[string]struct {
		from, backlog, leaving int
		work                   time.Duration
		typ                    singleton.Type[job]
	}{
		"from the successor": {1, 600, 1, 50 * time.Millisecond, singleton.Type[job]{}},
		"long StopWithin":    {2, 600, 1, 50 * time.Millisecond, singleton.Type[job]{StopWithin: time.Minute}},
		"slow handler":       {2, 20, 1, 3 * time.Second, singleton.Type[job]{}},
		"beyond Buffer":      {2, 600, 1, 50 * time.Millisecond, singleton.Type[job]{Buffer: 100}},
		"small mailbox":      {1, 600, 1, 200 * time.Millisecond, singleton.Type[job]{Mailbox: 5}},
		"two leaves":         {2, 600, 2, 50 * time.Millisecond, singleton.Type[job]{}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := &journal{work: tt.work}
				tt.typ.Start = behaving(j.handle)
				c := startWorker(t, tt.typ)
				c.Network().Delay(c.Address(0), c.Address(1), 20*time.Millisecond)
				tellJobs(t, c.App(tt.from), 0, tt.backlog)
				for i := range tt.leaving {
					time.AfterFunc(time.Duration(i)*5100*time.Millisecond, func() {
						if err := c.Leave(i); err != nil {
							t.Error(err)
						}
					})
				}
				total := tt.backlog + 20
				for n := tt.backlog; n < total; n++ {
					time.Sleep(time.Second)
					tellJobs(t, c.App(tt.from), n, n+1)
				}
				time.Sleep(time.Duration(total) * tt.work)
				if got := len(j.ordered(t)); got != total {
					t.Errorf("%d jobs done, want %d", got, total)
				}
			})
		})
	}
}

// Delivery to a singleton is at most once, so the backlog on the crashed node is lost.
func TestInterruptedHandoffKeepsOrderAndNewerMessages(t *testing.T) {
	for _, after := range []time.Duration{1000, 5100, 5300} {
		synctest.Test(t, func(t *testing.T) {
			j := &journal{work: 50 * time.Millisecond}
			c := startWorker(t, singleton.Type[job]{Start: behaving(j.handle)})
			c.Network().Delay(c.Address(0), c.Address(1), 100*time.Millisecond)
			tellJobs(t, c.App(1), 0, 200)
			go func() { _ = c.Leave(0) }() // ends with the crash
			time.Sleep(after * time.Millisecond)
			c.Kill(0)
			if _, err := askJob(c.App(1), 200, time.Minute); err != nil || !slices.Contains(j.ordered(t), 200) {
				t.Errorf("ask after the crash: %v", err)
			}
		})
	}
}

func TestDrainAnswersTheAskItWaitsFor(t *testing.T) {
	for _, delay := range []time.Duration{2 * time.Second, 7 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := startWorker(t, singleton.Type[job]{Start: behaving(func(c *actor.Ctx[job], m job) error {
				if m.N == 0 {
					return m.Reply.Send(c, []int{42})
				}
				self := c.Self()
				c.Go(func(ctx context.Context) job {
					time.Sleep(delay)
					if _, err := actor.Ask(ctx, self, job{}); err != nil {
						t.Error(err)
					}
					return job{Reply: m.Reply}
				})
				return nil
			})})
			left := make(chan error, 1)
			time.AfterFunc(time.Millisecond, func() { left <- c.Leave(0) })
			_, err := askJob(c.App(1), 1, delay+time.Second)
			if err = errors.Join(err, <-left); err != nil {
				t.Error(delay, err)
			}
		})
	}
}

func TestFailingStartKeepsWaitingMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			j     journal
			ready atomic.Bool
		)
		c := startWorker(t, singleton.Type[job]{Start: func(*actor.Ctx[job]) (actor.Behavior[job], error) {
			if !ready.Load() {
				return nil, errors.New("database is down")
			}
			return j.handle, nil
		}})
		tellJobs(t, c.App(1), 0, 100)
		time.Sleep(15 * time.Second)
		ready.Store(true)
		time.Sleep(31 * time.Second)
		if got := len(j.ordered(t)); got != 100 {
			t.Errorf("%d jobs done, want 100", got)
		}
	})
}

func TestBufferIsLimitedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ref := startWorker(t, singleton.Type[job]{Start: behaving(nil), Role: "absent", BufferBytes: 4 << 20}).App(0)
		if err := ref.Tell(t.Context(), job{Pad: make([]byte, 17<<20)}); !errors.Is(err, transport.ErrTooLarge) {
			t.Errorf("17 MiB: %v", err)
		}
		for i := range 4 {
			err := ref.Tell(t.Context(), job{Pad: make([]byte, 1<<20)})
			if full := errors.Is(err, actor.ErrFull) && strings.Contains(err.Error(), "BufferBytes"); full != (i == 3) {
				t.Errorf("message %d: %v", i, err)
			}
		}
	})
}

func TestAbandonedAsksAreSkipped(t *testing.T) {
	everyRoute(t, func(t *testing.T, start func(actor.Behavior[job]) workers, from int) {
		c := start((&journal{work: 100 * time.Millisecond}).handle)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		var all sync.WaitGroup
		for range 300 {
			all.Go(func() { _, _ = askJob(c.App(from), 0, time.Second) })
			all.Go(func() { _, _ = actor.Ask(ctx, c.App(from), job{}) })
		}
		all.Wait()
		if _, err := askJob(c.App(from), 0, 500*time.Millisecond); err != nil {
			t.Error(err)
		}
	})
}

func TestResultDoesNotDependOnLocation(t *testing.T) {
	unregistered := errors.New("unregistered")
	everyRoute(t, func(t *testing.T, start func(actor.Behavior[job]) workers, from int) {
		ref := start(func(c *actor.Ctx[job], m job) error {
			if m.N == 0 {
				return m.Reply.Fail(c, unregistered)
			}
			return m.Reply.Send(c, make([]int, m.N))
		}).App(from)
		if got, err := askJob(ref, 70_000, time.Second); len(got) != 70_000 {
			t.Errorf("long list: %v", err)
		}
		if _, err := askJob(ref, 1<<20, time.Second); !errors.Is(err, transport.ErrTooLarge) || actor.FateOf(err) != actor.Handled {
			t.Errorf("oversized reply: %v", err)
		}
		if _, err := askJob(ref, 0, time.Second); errors.Is(err, unregistered) || fmt.Sprint(err) != "unregistered" {
			t.Errorf("unregistered sentinel: %#v, want only its text", err)
		}
	})
}

func TestStuckHandlerIsVisible(t *testing.T) {
	everyRoute(t, func(t *testing.T, start func(actor.Behavior[job]) workers, from int) {
		c := start(func(_ *actor.Ctx[job], m job) error { time.Sleep(time.Duration(m.N) * time.Second); return nil })
		wantStage := func(n int, within time.Duration, want actor.Stage) {
			_, err := askJob(c.App(from), n, within)
			if ask, ok := errors.AsType[*actor.AskError](err); !ok || ask.Stage != want {
				t.Errorf("%v, want stage %v", err, want)
			}
		}
		wantStage(0, time.Second, actor.StageNoReply)
		wantStage(50, time.Second, actor.StageRunning)
		wantStage(0, 40*time.Second, actor.StageQueued)
		if got := c.Node(0).Blocked(); len(got) != 1 || !strings.Contains(got[0].Why, "worker") {
			t.Errorf("blocked: %v, want the worker", got)
		}
		h, err := manage.Handler(c.Node(0), manage.Options{})
		if err != nil {
			t.Fatal(err)
		}
		ready := httptest.NewRecorder()
		h.ServeHTTP(ready, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/ready", nil))
		if !strings.Contains(ready.Body.String(), "degraded: handler") {
			t.Errorf("/ready: %s", ready.Body)
		}
		time.Sleep(20 * time.Second)
		if got := c.Node(0).Blocked(); len(got) != 0 {
			t.Errorf("still blocked: %v", got)
		}
		if from != 0 {
			c.Partition(0)
			wantStage(0, 7*time.Second, actor.StageUnreachable)
		}
	})
}

func TestSelfAskFailsAtOnce(t *testing.T) {
	everyRoute(t, func(t *testing.T, start func(actor.Behavior[job]) workers, from int) {
		var cluster workers
		cluster = start(func(c *actor.Ctx[job], m job) error {
			_, err := actor.Ask(c, cluster.App(0), job{})
			return m.Reply.Fail(c, err)
		})
		if _, err := askJob(cluster.App(from), 0, time.Second); !errors.Is(err, actor.ErrSelfAsk) {
			t.Error(err)
		}
	})
}
