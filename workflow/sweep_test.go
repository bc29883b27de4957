//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

type numberSource = func(context.Context, int) iter.Seq2[int, error]

func numbersTo(last int) numberSource {
	return func(ctx context.Context, after int) iter.Seq2[int, error] {
		return func(yield func(int, error) bool) {
			for n := after + 1; n <= last && ctx.Err() == nil; n++ { // an interrupted source ends without an error
				if !yield(n, nil) {
					return
				}
			}
		}
	}
}

// visits counts the calls of a sweep's function.
type visits struct {
	mu                   sync.Mutex
	total, running, peak int
	byItem               map[int]int
}

// visit takes d, or ends with its context.
func (v *visits) visit(ctx context.Context, n int, d time.Duration) error {
	v.mu.Lock()
	if v.byItem == nil {
		v.byItem = map[int]int{}
	}
	v.byItem[n]++
	v.total++
	v.running++
	v.peak = max(v.peak, v.running)
	v.mu.Unlock()
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.running--
	return ctx.Err()
}

func (v *visits) taking(d time.Duration) func(context.Context, int) error {
	return func(ctx context.Context, n int) error { return v.visit(ctx, n, d) }
}

func (v *visits) String() string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return fmt.Sprintf("%d items, %d calls, %d running, peak %d", len(v.byItem), v.total, v.running, v.peak)
}

func sweeping[T any](source func(context.Context, T) iter.Seq2[T, error], limit int, f func(context.Context, T) error, options ...entity.Option) function {
	return func(w workflow.Ctx) (string, error) {
		n, err := workflow.Sweep(w, "all", source, limit, f, options...)
		return fmt.Sprint(n, " ", err, " "), nil
	}
}

func reserveKeyed(ctx context.Context, id string, n int) error {
	_, err := Reserve(entity.WithKey(ctx, entity.TaskKey(ctx)), Stocks.From(ctx), id, n)
	return err
}

// sweeper returns the node that executes the run "a".
func (s *site) sweeper() int {
	for range 1000 {
		for i := range s.Size() {
			if len(s.App(i).Executing("a")) > 0 {
				return i
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.t.Fatalf("no node executes the run: %+v", s.status("a"))
	return 0
}

func (s *site) killSweeper() {
	i := s.sweeper()
	s.Kill(i)
	check(s.Restart(i))
}

func TestKeyedSweepSurvivesCrashesAndDeployments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 300
		slowly := func(ctx context.Context, id string, n int) error {
			defer time.Sleep(time.Second / 2)
			return reserveKeyed(ctx, id, n)
		}
		bonus := func(ctx context.Context, id string) error { return slowly(ctx, id, 5) }
		s := newSite(t, 3, func(w workflow.Ctx) (string, error) {
			rows, importErr := workflow.Sweep(w, "import", numbersTo(count), 3, func(ctx context.Context, n int) error {
				return slowly(ctx, fmt.Sprint("acme/", n), 100)
			})
			first, firstErr := workflow.Sweep(w, "first", Stocks.IDs("acme/"), 2, bonus)
			second, secondErr := workflow.Sweep(w, "second", Stocks.IDs("acme/"), 200, bonus)
			return fmt.Sprint(rows, first, second), errors.Join(importErr, firstErr, secondErr)
		})
		ok(Reserve(t.Context(), s.App(0).stocks, "other", 1))
		s.start("a")
		for range 3 {
			time.Sleep(10 * time.Second)
			s.killSweeper()
			time.Sleep(20 * time.Second)
			leaving := s.sweeper()
			check(s.Leave(leaving))
			check(s.Restart(leaving))
		}
		cut := s.sweeper()
		s.Partition(cut)
		<-s.Node(cut).Done()
		s.Heal()
		check(s.Restart(cut))
		equal(t, s.result("a"), "300 300 300<nil>")
		for n := 1; n <= count; n++ {
			equal(t, ok(Reserve(t.Context(), s.App(0).stocks, fmt.Sprint("acme/", n), 0)), 110)
		}
		equal(t, ok(Reserve(t.Context(), s.App(0).stocks, "other", 0)), 1)
	})
}

func TestFailingItemDoesNotHoldItsPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var others visits
		mended := time.Now().Add(3*time.Hour + 5*time.Minute)
		s := newSite(t, 1, sweeping(Stocks.IDs(""), 1, func(ctx context.Context, id string) error {
			if id != "b" {
				return others.visit(ctx, int(id[0]), 0)
			}
			if time.Now().Before(mended) {
				<-ctx.Done()
			}
			return ctx.Err()
		}))
		for _, id := range []string{"a", "b", "c"} {
			ok(Reserve(t.Context(), s.App(0).stocks, id, 1))
		}
		s.start("a")
		time.Sleep(3 * time.Hour)
		contains(t, s.why(), `"all item 2 (b)" for workflow.test/a: context deadline exceeded`)
		s.killSweeper()
		equal(t, s.result("a"), "3 <nil> <nil>")
		contains(t, &others, "2 items, 2 calls")
		equal(t, len(ok(s.App(0).Steps(t.Context(), "a"))) < 10, true)
		equal(t, strings.Contains(s.why(), "item"), false)
	})
}

func TestSweepRetriesEachItemByItself(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var v visits
		l.start(sweeping(numbersTo(1000), 200, func(ctx context.Context, n int) error {
			if n == 7 && entity.TaskAttempt(ctx) < 3 {
				return v.visit(ctx, n, time.Hour)
			}
			err := v.visit(ctx, n, 10*time.Second)
			if n%80 != 0 {
				return err
			}
			return errDeclined
		}))
		contains(t, l.result(), "988 all item ")
		contains(t, l.result(), "and 2 more items of all have failed")
		equal(t, strings.Count(l.result(), "declined"), 10)
		equal(t, v.String(), "1000 items, 1002 calls, 0 running, peak 200")
	})
}

// More items fail than a checkpoint holds. They neither block the workers nor keep the rest out.
func TestSweepWorksOffABacklog(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		type row struct {
			Line int
			Text string
		}
		rows := func(ctx context.Context, after row) iter.Seq2[row, error] {
			return func(yield func(row, error) bool) {
				numbersTo(300)(ctx, after.Line)(func(n int, err error) bool { return yield(row{n, strings.Repeat("x", 5000)}, err) })
			}
		}
		var v visits
		l.start(sweeping(rows, 4, func(ctx context.Context, r row) error {
			err := v.visit(ctx, r.Line, 0)
			if r.Line > 250 {
				return err
			}
			return entity.RetryAfter(2*time.Hour, errDeclined)
		}, entity.Attempts(2)))
		contains(t, l.result(), "50 all item")
		contains(t, &v, "300 items, 550 calls")
	})
}

// The waiting items would exceed a run's 32 MiB if each of the 100 pages stored them.
func TestSweepStoresAWaitingItemOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiting = 8
		type row struct {
			Line int
			Text string
		}
		rows := func(ctx context.Context, after row) iter.Seq2[row, error] {
			return func(yield func(row, error) bool) {
				numbersTo(waiting+100)(ctx, after.Line)(func(n int, err error) bool { return yield(row{n, strings.Repeat("x", 50_000)}, err) })
			}
		}
		sandbox, began := entity.NewStrictSandbox(), time.Now()
		defer sandbox.Close()
		var v visits
		flow := declare(sweeping(rows, 1, func(ctx context.Context, r row) error {
			equal(t, len(r.Text), 50_000)
			if r.Line > waiting {
				return v.visit(ctx, r.Line, time.Minute)
			}
			_ = v.visit(ctx, r.Line, 0)
			return entity.RetryAfter(20*time.Minute, errDeclined)
		}, entity.RetryFor(70*time.Minute), entity.Timeout(time.Hour)))
		runs := ok(flow.In(sandbox))
		check(runs.Start(t.Context(), "a", none))
		time.Sleep(30*time.Minute + time.Second)
		sandbox.Restart()
		ctx, cancel := context.WithDeadline(t.Context(), began.Add(3*time.Hour))
		defer cancel()
		result, err := runs.Result(ctx, "a")
		equal(t, err, nil)
		contains(t, result, "100 all item")
		equal(t, strings.Count(result, "declined"), waiting)
		equal(t, v.byItem[1], 5)
	})
}

func TestSweepSources(t *testing.T) {
	failingAfter := func(last int, fail func(context.Context) error) numberSource {
		return func(ctx context.Context, after int) iter.Seq2[int, error] {
			if entity.TaskAttempt(ctx) == 3 {
				return numbersTo(5)(ctx, after)
			}
			return func(yield func(int, error) bool) {
				numbersTo(last)(ctx, after)(yield)
				yield(0, fail(ctx))
			}
		}
	}
	hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	from := func(start int) numberSource {
		return func(ctx context.Context, _ int) iter.Seq2[int, error] { return numbersTo(9)(ctx, start) }
	}
	for name, c := range map[string]struct {
		source          numberSource
		each            time.Duration
		attempts        int
		result, visited string
	}{
		"empty":             {numbersTo(0), 0, 1, "0 <nil>", "0 items"},
		"one full page":     {numbersTo(10_000), 0, 1, "10000 <nil>", "10000 items, 10000 calls"},
		"an item each page": {numbersTo(3), time.Minute, 1, "3 <nil>", "3 items, 3 calls"},
		"fails twice":       {failingAfter(3, func(context.Context) error { return errors.New("down") }), 0, 3, "5 <nil>", "5 items, 5 calls"},
		"fails for good":    {failingAfter(3, func(context.Context) error { return errDeclined }), 0, 3, "3 the source of all: declined", "3 calls"},
		"hangs":             {failingAfter(3, hang), 0, 2, "3 the source of all: it has yielded nothing for 10m", "3 calls"},
		"does not resume":   {from(0), time.Minute, 3, "it must resume after", "1 calls"},
		"zero item":         {from(-1), 0, 3, "count from 1", "0 calls"},
		"other type": {func(ctx context.Context, _ int) iter.Seq2[int, error] {
			return func(yield func(int, error) bool) {
				Stocks.IDs("")(ctx, "")(func(_ string, err error) bool { return yield(0, err) })
			}
		}, 0, 1, "not joined", "0 calls"},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				var v visits
				l.start(sweeping(c.source, 1, v.taking(c.each), entity.Attempts(c.attempts), entity.Timeout(time.Hour)))
				contains(t, l.result(), c.result)
				contains(t, &v, c.visited)
			})
		})
	}
}

func TestSweepIsCancelledAndRestarted(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var v visits
		l.start(func(w workflow.Ctx) (string, error) {
			n, err := workflow.Sweep(w, "all", numbersTo(200), 10, v.taking(7*time.Second))
			return fmt.Sprint(n), err
		})
		check(l.Cancel(t.Context(), "a"))
		time.Sleep(time.Second)
		contains(t, &v, "90 items, 90 calls, 0 running")
		contains(t, l.result(), workflow.ErrInterrupted.Error())
		l.expect(workflow.Cancelled, "")
		ok(l.Restart(t.Context(), "a"))
		equal(t, l.result(), "200<nil>")
		contains(t, &v, "200 items, 210 calls")
	})
}

func TestSweepLosesARaceAndCompensates(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var done, undone visits
		l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("undo", func(w workflow.Ctx) error {
				_, err := workflow.Sweep(w, "back", numbersTo(20), 2, undone.taking(7*time.Second))
				return err
			})
			endless := workflow.Go(w, sweeping(numbersTo(1e9), 2, done.taking(7*time.Second)))
			workflow.Race(w, "race", endless, sleepIn(w, "deadline", 48*time.Second)) // not at the moment of a checkpoint
			return "", errors.New(ok(endless.Get(w)))
		})
		check(l.Cancel(t.Context(), "a"))
		contains(t, l.result(), "12 workflow: cancelled")
		contains(t, &done, "14 calls, 0 running")
		contains(t, &undone, "20 items, 20 calls")
	})
}

func TestSweepStallsAndKeepsItsProgress(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var v visits
		l.start(sweeping(numbersTo(10), 0, v.taking(0)))
		retry := func(f function) {
			l.deploy(f)
			check(l.Retry(t.Context(), "a"))
		}
		contains(t, l.expect(workflow.Stalled, "").Error, "a limit of at least 1")
		retry(sweeping(numbersTo(10), 1, func(ctx context.Context, n int) error { return v.visit(ctx, n, time.Duration(1/(n-5))) }))
		contains(t, l.expect(workflow.Stalled, "").Error, "all item 5: panicked")
		retry(sweeping(Stocks.IDs(""), 1, func(context.Context, string) error { return nil }))
		contains(t, l.expect(workflow.Stalled, "").Error, "decode a stored item")
		retry(sweeping(numbersTo(10), 3, v.taking(0)))
		equal(t, l.result(), "10 <nil> <nil>")
		contains(t, &v, "10 items, 10 calls")
	})
}

func TestSweepKeys(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx, stocks := t.Context(), ok(Stocks.In(l.sandbox))
		add := sweeping(numbersTo(3), 1, func(ctx context.Context, _ int) error {
			time.Sleep(20 * time.Second)
			return reserveKeyed(ctx, "lamp", 1)
		})
		runs := ok(workflow.New("loop", func(w workflow.Ctx, turns int) (string, error) {
			if turns == 0 {
				return add(w)
			}
			ok(workflow.Each(w, "each", []int{1, 2}, 2, func(w workflow.Ctx, _ int) (string, error) { return add(w) }))
			return "", workflow.Continue(w, turns-1)
		}).In(l.sandbox))
		want := func(n int) {
			t.Helper()
			equal(t, ok(runs.Result(ctx, "a")), "3 <nil> ")
			equal(t, ok(Reserve(ctx, stocks, "lamp", 0)), n)
		}
		check(runs.Start(ctx, "a", 2))
		want(15) // five sweeps of three items
		ok(runs.Restart(ctx, "a", workflow.From("all/0")))
		want(15)
		ok(runs.Restart(ctx, "a", workflow.From("all")))
		want(18)
		check(runs.Delete(ctx, "a"))
		check(runs.Start(ctx, "a", 0))
		want(21)
	})
}

func TestSweepTakesAPermitForEachItem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v visits
		limit := entity.NewLimit("three", entity.Total(3))
		s := newSite(t, 2, sweeping(numbersTo(40), 20, v.taking(3*time.Second), limit.For(""), entity.Attempts(1), entity.Timeout(4*time.Second)))
		for _, n := range []*troupe.Node{s.Node(0), s.Node(1)} {
			check(limit.Join(n))
		}
		for _, id := range []string{"terminated", "a", "b"} {
			s.start(id)
			time.Sleep(2 * time.Second)
		}
		contains(t, s.why(), `wait for limit "three"`)
		check(s.App(0).Terminate(t.Context(), "terminated", ""))
		equal(t, s.result("a")+s.result("b"), "40 <nil> <nil>40 <nil> <nil>")
		contains(t, &v, "0 running, peak 3")
		equal(t, strings.Contains(s.why(), "three"), false)
	})
}

func listed(ids iter.Seq2[string, error]) (all []string) {
	for id, err := range ids {
		all = append(all, ok(id, err))
	}
	return all
}

func TestIDsWithAPrefix(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ctx, long := ok(entity.Join(t.Context(), l.sandbox, few, Stocks)), strings.Repeat("é", 300)
		unusual := []string{"acme", "acme/", "acme/a", "acme/\xff", "acme2/a", "acme.\U0010ffffz", `"acme/`, "!", "!\x00", "\x01", "\ue000", "é\xff", long + "a", long + "b", long + "\xff"}
		for _, id := range unusual {
			ok(Reserve(ctx, Stocks.From(ctx), id, 1))
		}
		for i := range 140 {
			ok(Reserve(ctx, Stocks.From(ctx), fmt.Sprint("many/", i), 1))
		}
		all := listed(Stocks.From(ctx).IDs(ctx, ""))
		for _, prefix := range append(unusual, "", "none", "many/", `"`, "\xc3", long) {
			want := slices.DeleteFunc(slices.Clone(all), func(id string) bool { return !strings.HasPrefix(id, prefix) })
			for i, after := range append([]string{""}, want[:min(len(want), 10)]...) {
				if got := listed(Stocks.IDs(prefix)(ctx, after)); !slices.Equal(got, want[i:]) {
					t.Errorf("prefix %q after %q: got %q, want %q", prefix, after, got, want[i:])
				}
			}
		}
	})
}

func TestSweepsEraseATenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var activations atomic.Int64
		players, sandbox := entity.Stored[int]("player"), entity.NewStrictSandbox()
		defer sandbox.Close()
		add := func(n *int, _ entity.Ctx, more int) (int, error) { *n += more; return *n, nil }
		register, earn := entity.Method(players, "register", add).Creates(), entity.Method(players, "earn", add)
		erase := entity.Method(players, "erase", func(_ *int, c entity.Ctx, _ int) (int, error) { c.Delete(); return 0, nil })
		entity.OnActivate(players, func(*int, entity.Ctx) (func(), error) { activations.Add(1); return nil, nil })
		games := workflow.New("game", func(w workflow.Ctx, d time.Duration) (int, error) { return 0, workflow.Sleep(w, "play", d) })
		erasure := declare(func(w workflow.Ctx) (string, error) {
			entities := ok(workflow.Sweep(w, "players", players.IDs("acme/"), 20, func(ctx context.Context, id string) error {
				_, err := erase(entity.WithKey(ctx, entity.TaskKey(ctx)), players.From(ctx), id, 0)
				return err
			}))
			runs, err := workflow.Sweep(w, "games", games.IDs("acme/"), 20, func(ctx context.Context, id string) error { return games.From(ctx).Delete(ctx, id) })
			return fmt.Sprint(entities, runs), err
		})
		ctx := ok(entity.Join(t.Context(), sandbox, few, players, games, erasure))
		for tenant, count := range map[string]int{"able/": 30, "acme/": 300, "acme2/": 30} {
			for i := range count {
				ok(register(ctx, players.From(ctx), fmt.Sprint(tenant, i), 1))
				if i%3 > 0 {
					check(games.From(ctx).Start(ctx, fmt.Sprint(tenant, i), time.Duration(i%2)*time.Hour))
				}
			}
		}
		time.Sleep(time.Minute)
		sandbox.Restart()
		activations.Store(0)
		check(erasure.From(ctx).Start(ctx, "a", none))
		equal(t, ok(erasure.From(ctx).Result(ctx, "a")), "300 200")
		check(earn.SendDurable(ctx, players.From(ctx), "acme/1", 1))
		time.Sleep(time.Minute)
		equal(t, fmt.Sprint(sandbox.DeadLetters()), "[{player/acme/1 earn 1 entity: not found}]")
		equal(t, fmt.Sprint(len(listed(players.IDs("")(ctx, ""))), len(listed(games.IDs("")(ctx, ""))), activations.Load()), "60 40 300")
	})
}

func TestSweepAndCachedViewWithEncryption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		prices := entity.Stored[int]("price", entity.Codec(newRotating()))
		price := entity.View(prices, "price", func(_ *int, count int) (int, error) { reads.Add(1); return 2 * count, nil })
		s := newSite(t, 1, sweeping(Stocks.IDs(""), 1, func(ctx context.Context, id string) error {
			equal(t, ok(price(ctx, prices.From(ctx).WithMaxAge(time.Hour), "lamp", len(id))), 2*len(id))
			return errors.New("down")
		}, entity.RetryFor(time.Minute)), workflow.Codec(newRotating()))
		ok(prices.Join(s.Node(0), few))
		ok(Reserve(t.Context(), s.App(0).stocks, "secret", 1))
		ok(Reserve(t.Context(), s.App(0).stocks, "secret too", 1))
		s.start("a")
		contains(t, s.result("a"), "all item 2: down")
		equal(t, s.stores("a", "secret"), false)
		equal(t, reads.Load(), 2)
	})
}
