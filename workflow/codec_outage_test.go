//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A keyService is a codec that is unavailable for some time from one of its calls on.
type keyService struct {
	*rotating
	from    atomic.Int64
	lasts   time.Duration
	hangs   time.Duration // before it fails
	takes   time.Duration // always
	calls   atomic.Int64
	backAt  atomic.Int64
	refused atomic.Bool
}

func (k *keyService) reach() error {
	time.Sleep(k.takes)
	if k.calls.Add(1) == k.from.Load() {
		k.backAt.Store(time.Now().Add(k.lasts).UnixNano())
	}
	if time.Now().UnixNano() < k.backAt.Load() {
		k.refused.Store(true)
		time.Sleep(k.hangs)
		return fmt.Errorf("the key service is away: %w", entity.ErrTemporary)
	}
	return nil
}

func (k *keyService) Append(dst []byte, v any) ([]byte, error) {
	if err := k.reach(); err != nil {
		return dst, err
	}
	return k.rotating.Append(dst, v)
}

func (k *keyService) Decode(data []byte, into any) error {
	if err := k.reach(); err != nil {
		return err
	}
	return k.rotating.Decode(data, into)
}

// An encryptedShop uses its codec everywhere, and allows each piece of work one attempt.
type encryptedShop struct {
	mu      sync.Mutex
	effects []string

	orders  *entity.Client[[]string]
	ledgers *entity.Client[int]
	runs    *workflow.Runs[int, int]
	place   entity.Op[[]string, int, int]
	notes   entity.ViewOp[[]string, int, []string]
	book    entity.Op[int, int, int]
}

func (s *encryptedShop) effect(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.effects = append(s.effects, name)
}

func newEncryptedShop(codec *keyService, sandbox *entity.Sandbox) *encryptedShop {
	s, once, sealed := new(encryptedShop), entity.Attempts(1), entity.Codec(codec)
	ledgers := entity.EventSourced("ledger", func(sum *int, e any) { *sum += e.(int) }, entity.Event[int]("booked"), sealed, once, entity.SnapshotEvery(2))
	s.book = entity.Method(ledgers, "book", func(sum *int, c entity.Ctx, n int) (int, error) {
		c.Emit(n)
		return *sum, nil
	})
	child := workflow.New("child", func(_ workflow.Ctx, n int) (int, error) { return 2 * n, nil }, workflow.Codec(codec))
	flow := workflow.New("order", func(w workflow.Ctx, n int) (int, error) {
		if n > 1 {
			return n, nil
		}
		w.OnFailure("refund", func(workflow.Ctx) error { s.effect("refund"); return nil })
		charged, err1 := workflow.Step(w, "charge", func(context.Context) (int, error) { s.effect("step"); return 10, nil }, once, entity.Timeout(time.Second))
		err2 := writing(w, "write", func(ctx context.Context) error { return words.Write(ctx, "word") }, once, entity.Timeout(time.Second))
		sum, err3 := workflow.Call(w, "book", s.book, "run", charged)
		doubled, err4 := workflow.Child(w, "child", child, "c", sum)
		extra, err5 := ping.Wait(w, "wait", entity.Forever)
		if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
			return 0, err
		}
		return 0, workflow.Continue(w, doubled+extra)
	}, workflow.Codec(codec))
	charge := entity.NewTask[int, int]("charge", sealed, once, entity.Timeout(time.Second))

	orders := entity.Stored[[]string]("order", sealed, once)
	note := func(name string) entity.Op[[]string, entity.Result[int], int] {
		return entity.Method(orders, name, func(notes *[]string, _ entity.Ctx, r entity.Result[int]) (int, error) {
			*notes = append(*notes, fmt.Sprint(name, " ", r.Value, " ", r.Err))
			return 0, nil
		})
	}
	charged, booked, ended, timed := note("task"), note("request"), note("run"), note("timer")
	s.place = entity.Method(orders, "place", func(_ *[]string, c entity.Ctx, n int) (int, error) {
		entity.Start(c, charge, n, charged)
		entity.Request(c, s.book, "request", n, booked)
		timed.After(c, "timer", time.Millisecond, entity.Result[int]{Value: n})
		_, err := workflow.Request(c, flow, "a", n, ended)
		return 0, errors.Join(err, s.book.Send(c, ledgers.On(c), "message", n))
	})
	s.notes = entity.View(orders, "notes", func(notes *[]string, _ int) ([]string, error) { return slices.Sorted(slices.Values(*notes)), nil })
	s.ledgers, s.orders, s.runs = ok(ledgers.In(sandbox)), ok(orders.In(sandbox)), ok(flow.In(sandbox))
	ok(child.In(sandbox))
	check(errors.Join(charge.In(sandbox, func(context.Context, int) (int, error) { s.effect("task"); return 7, nil }), words.In(sandbox)))
	return s
}

// insist repeats a keyed call, as a caller does after a temporary error.
func insist(t *testing.T, key string, call func(context.Context) error) {
	for began := time.Now(); ; time.Sleep(5 * time.Second) {
		err := call(entity.WithKey(t.Context(), key))
		if err == nil {
			return
		} else if entity.OutcomeOf(err) == entity.Rejected || time.Since(began) > time.Hour {
			t.Fatalf("%s: %v", key, err)
		}
	}
}

func (s *encryptedShop) sell(t *testing.T, sandbox *entity.Sandbox, lasts time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
	defer cancel()
	insist(t, "place", func(ctx context.Context) error { _, err := s.place(ctx, s.orders, "a", 1); return err })
	time.Sleep(lasts + 3*time.Minute)
	sandbox.Restart()
	insist(t, "signal", func(ctx context.Context) error { return ping.Send(ctx, s.runs, "a", 100) })
	equal(t, fmt.Sprint(s.runs.Result(ctx, "a")), "120 <nil>")
	insist(t, "", func(ctx context.Context) error { return s.runs.Start(ctx, "a", 1) })
	var read []string
	for c, err := range words.Read(ctx, s.runs, "a", 0) {
		read = append(read, fmt.Sprint(c.Value, err))
		if c.Reset {
			read = nil
		}
	}
	for e, err := range projection.Follow(ctx, s.ledgers, "message", 0) {
		read = append(read, fmt.Sprint(e.Value, err))
		break
	}
	equal(t, fmt.Sprint(read), "[word<nil> 1 <nil>]")
	insist(t, "", func(context.Context) error {
		for u, err := range s.notes.Watch(ctx, s.orders, "a", 0, 0) {
			if err != nil {
				equal(t, entity.OutcomeOf(err), entity.NotHandled) // only the argument of a new call
				return err
			} else if len(u.Value) == 4 {
				equal(t, fmt.Sprint(u.Value), "[request 1 <nil> run 120 <nil> task 7 <nil> timer 1 <nil>]")
				break
			}
		}
		return nil
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	equal(t, fmt.Sprint(slices.Sorted(slices.Values(s.effects)), sandbox.DeadLetters()), "[step task] []")
}

func TestAllWorkOutlastsACodecOutageAtEveryCall(t *testing.T) {
	for lasts, hangs := range map[time.Duration]time.Duration{2 * time.Second: 0, 3 * time.Minute: 0, time.Minute: 40 * time.Second} {
		stride := int64(1)
		if tier.Short() {
			stride = 7
		}
		for from, reached := int64(1), true; reached && !t.Failed(); from += stride {
			synctest.Test(t, func(t *testing.T) {
				codec, sandbox := &keyService{rotating: newRotating(), lasts: lasts, hangs: hangs}, entity.NewStrictSandbox()
				defer sandbox.Close()
				s := newEncryptedShop(codec, sandbox)
				codec.from.Store(codec.calls.Load() + from)
				defer func() {
					if t.Failed() {
						t.Logf("the outage of %v began at call %d", lasts, from)
					}
				}()
				s.sell(t, sandbox, lasts)
				reached = codec.refused.Load()
				if !reached && from < 50 {
					t.Errorf("the codec had only %d calls", from)
				}
			})
		}
	}
}

func TestARunThatWaitsForItsCodecIsShownAndCanBeStopped(t *testing.T) {
	bubble(t, "two nodes", func(t *testing.T) {
		codec := &keyService{rotating: newRotating()}
		s := newSite(t, 2, func(w workflow.Ctx) (string, error) { return "done", workflow.Sleep(w, "sleep", time.Minute) }, workflow.Codec(codec))
		s.start("a")
		s.start("b")
		time.Sleep(time.Second)
		codec.backAt.Store(time.Now().Add(10 * time.Minute).UnixNano())
		time.Sleep(3 * time.Minute)
		contains(t, s.why(), "waiting for a codec")
		check(s.App(0).Terminate(t.Context(), "b", ""))
		s.redeploy()
		equal(t, s.result("a"), "done<nil>")
		time.Sleep(time.Minute)
		equal(t, strings.Contains(s.why(), "codec"), false)
	})
}

func TestEntitiesOutlastACodecOutageAndAMove(t *testing.T) {
	bubble(t, "two nodes", func(t *testing.T) {
		codec := &keyService{rotating: newRotating()}
		typ := entity.Stored[int]("counter", entity.Codec(codec), entity.Attempts(1))
		add := entity.Method(typ, "add", func(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil })
		db := store.NewMemory()
		c := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[int], error) { return typ.Join(n, few) },
			func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
		for i := range 8 {
			ok(add(t.Context(), c.App(0), fmt.Sprint(i), 1))
			check(add.SendAt(t.Context(), c.App(0), fmt.Sprint(i), time.Now().Add(time.Minute), 1))
		}
		codec.backAt.Store(time.Now().Add(10 * time.Minute).UnixNano())
		c.Kill(1)
		time.Sleep(5 * time.Minute)
		contains(t, c.Node(0).Why().Waits, "the key service is away")
		time.Sleep(7 * time.Minute)
		for i := range 8 {
			equal(t, ok(add(t.Context(), c.App(0), fmt.Sprint(i), 0)), 2)
		}
	})
}

func TestASlowCodecDoesNotStallAReplay(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			for i := range 100 {
				check(pause(w, fmt.Sprint(i), time.Millisecond))
			}
			return "done", workflow.Sleep(w, "sleep", time.Hour)
		}, workflow.Codec(&keyService{rotating: newRotating(), takes: 700 * time.Millisecond}))
		time.Sleep(10 * time.Minute)
		l.sandbox.Restart()
		time.Sleep(2 * time.Hour)
		l.expect(workflow.Succeeded, "")
	})
}

func TestATaskThatWaitsForItsCodecHoldsNoPermit(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		codec, limit := &keyService{rotating: newRotating()}, entity.NewLimit("one", entity.Total(1))
		check(limit.In(l.sandbox))
		task, typ := entity.NewTask[int, int]("task", entity.Codec(codec), entity.Attempts(1), limit.For("a")), entity.Stored[string]("caller", entity.Codec(codec))
		done := entity.Method(typ, "done", func(s *string, _ entity.Ctx, r entity.Result[int]) (string, error) {
			*s += fmt.Sprint(r.Value, r.Err)
			return *s, nil
		})
		start := entity.Method(typ, "start", func(_ *string, c entity.Ctx, n int) (entity.TaskID, error) {
			return entity.Start(c, task, n, done), nil
		})
		check(task.In(l.sandbox, func(_ context.Context, n int) (int, error) { return n, nil }))
		callers := ok(typ.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			hold := func(context.Context) error { time.Sleep(2 * time.Minute); return nil }
			return "", errors.Join(writing(w, "first", hold, limit.For("b"), entity.Timeout(time.Hour)), workflow.Sleep(w, "sleep", time.Minute),
				writing(w, "second", func(context.Context) error { return nil }, limit.For("b")))
		})
		ok(start(t.Context(), callers, "x", 7))
		codec.backAt.Store(time.Now().Add(10 * time.Minute).UnixNano())
		time.Sleep(3 * time.Minute)
		l.expect(workflow.Succeeded, "")
		time.Sleep(10 * time.Minute)
		equal(t, ok(done(t.Context(), callers, "x", entity.Result[int]{})), "7 <nil>0 <nil>")
	})
}
