//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

var errProvider = errors.New("the provider is down")

type fileRow struct {
	Line int
	Text string
}

func (r fileRow) ItemID() string { return fmt.Sprint(r.Line) }

func rowsTo(last, bytes int) func(context.Context, fileRow) iter.Seq2[fileRow, error] {
	text := strings.Repeat("x", bytes)
	return func(ctx context.Context, after fileRow) iter.Seq2[fileRow, error] {
		return func(yield func(fileRow, error) bool) {
			numbersTo(last)(ctx, after.Line)(func(n int, err error) bool { return yield(fileRow{n, text}, err) })
		}
	}
}

// wantItems checks the counts of the only sweep of the run "a", and returns its failures.
func wantItems(t *testing.T, m *workflow.Manager, succeeded, failing, failed, skipped int) []workflow.FailedItem {
	t.Helper()
	s := ok(m.Sweeps(t.Context(), "a"))[0]
	equal(t, [...]int{s.Succeeded, s.Failing, s.Failed, s.Skipped}, [...]int{succeeded, failing, failed, skipped})
	return s.Failures
}

func TestSweepDoesTheGoodRowsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v visits
		var mended atomic.Bool
		s := newSite(t, 1, sweeping(rowsTo(10_000, 2048), 100, func(ctx context.Context, r fileRow) error {
			err := v.visit(ctx, r.Line, 100*time.Millisecond)
			if r.Line == 20 {
				panic("no price")
			} else if r.Line%20 == 0 && !mended.Load() {
				return errProvider
			}
			return err
		}, entity.Backoff(time.Second, time.Hour)))
		s.start("a")
		time.Sleep(9950 * time.Millisecond)
		contains(t, &v, "10000 items, 10000 calls")
		time.Sleep(5 * time.Minute)
		s.killSweeper()
		time.Sleep(time.Minute)
		ctx, m := t.Context(), s.App(0).Manager
		failures := wantItems(t, m, 9500, 500, 0, 0)
		equal(t, len(failures), 500)
		equal(t, failures[0].Error+"; "+failures[1].Error, "all item 20: panicked: no price; all item 40: the provider is down")
		equal(t, failures[1].Attempts, 9)
		equal(t, s.status("a").Failing, true)
		var failing []string
		for e, err := range m.List(ctx, workflow.Failing, 0) {
			failing = append(failing, ok(e, err).ID)
		}
		equal(t, fmt.Sprint(failing), "[a]")

		_, err := m.SkipItems(ctx, "a", "all", 40, 41)
		is(t, err, store.ErrBadArgument)
		equal(t, ok(m.SkipItems(ctx, "a", "all", 60)), 1)
		mended.Store(true)
		ok(m.RetryItems(ctx, "a", "all"))
		time.Sleep(10 * time.Second)
		wantItems(t, m, 9998, 1, 0, 1)
		equal(t, s.status("a").Status, workflow.Stalled)
		equal(t, ok(m.SkipItems(ctx, "a", "all")), 1)
		equal(t, s.result("a"), "9998 <nil> <nil>")
		equal(t, v.byItem[9999], 1)
	})
}

func TestSweepDoesNotGrowWithAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		count := tier.Size(2000, 5000)
		var mended atomic.Bool
		s := newSite(t, 1, sweeping(numbersTo(count), 50, func(ctx context.Context, _ int) error {
			if mended.Load() {
				return nil
			}
			return fmt.Errorf("request %d: %w", entity.TaskAttempt(ctx), errProvider)
		}))
		s.start("a")
		for second := range 60 * tier.Size(20, 40) {
			time.Sleep(time.Second)
			bytes := 0
			for _, e := range s.events("a") {
				bytes += len(e.Data)
			}
			if bytes > 200*count {
				t.Fatalf("%d bytes in second %d", bytes, second)
			}
		}
		equal(t, len(ok(s.App(0).Steps(t.Context(), "a"))), 2)
		s.killSweeper()
		equal(t, wantItems(t, s.App(0).Manager, 0, count, 0, 0)[0].Attempts > 20, true)
		mended.Store(true)
		equal(t, s.result("a"), fmt.Sprint(count, " <nil> <nil>"))
	})
}

// An item that ignores its context must time out too: github.com/riverqueue/river/issues/1258.
func TestHangingItemHoldsOneSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var done atomic.Int64
		s := newSite(t, 1, sweeping(numbersTo(50_000), 200, func(ctx context.Context, n int) error {
			if n == 1 {
				ctx = t.Context()
			}
			if n%10_000 == 1 {
				<-ctx.Done()
				return ctx.Err()
			}
			time.Sleep(10 * time.Millisecond)
			done.Add(1)
			return nil
		}))
		s.start("a")
		time.Sleep(2600 * time.Millisecond)
		equal(t, done.Load(), 49_995)
		time.Sleep(35 * time.Second)
		contains(t, wantItems(t, s.App(0).Manager, 49_995, 5, 0, 0)[0].Error, "did not return when its context ended")
		ok(s.App(0).SkipItems(t.Context(), "a", "all"))
		time.Sleep(7 * time.Second)
		equal(t, s.status("a").Status, workflow.Succeeded)
	})
}

func TestSlowRetriesLeaveTheSlotsToNewItems(t *testing.T) {
	for _, limit := range []int{1, 20} {
		inLab(t, func(t *testing.T, l *lab) {
			var good, bad visits
			l.start(sweeping(numbersTo(602*limit), limit, func(ctx context.Context, n int) error {
				if n <= 2*limit {
					return bad.visit(ctx, n, time.Hour)
				}
				return good.visit(ctx, n, time.Second)
			}))
			time.Sleep(5 * time.Minute)
			equal(t, bad.calls() > 2*limit, true)
			time.Sleep(7 * time.Minute)
			equal(t, good.calls(), 600*limit)
		})
	}
}

func (v *visits) calls() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.total
}

// stopAll stops all nodes gracefully at once, and starts them again.
func (s *site) stopAll() {
	var all sync.WaitGroup
	for i := range s.Size() {
		all.Go(func() { is(s.t, s.Leave(i), nil) })
	}
	all.Wait()
	for i := range s.Size() {
		check(s.Restart(i))
	}
}

// No item may be lost either (github.com/sidekiq/sidekiq/pull/6405), and one that ignores its context must not hold the
// stop up (github.com/riverqueue/river/issues/78).
func TestFullStopRepeatsOnlyInterruptedItems(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		bubble(t, fmt.Sprint(nodes), func(t *testing.T) {
			var begun, finished visits
			var mended atomic.Bool
			s := newSite(t, nodes, sweeping(numbersTo(3000), 10, func(ctx context.Context, n int) error {
				if n == 1 && !mended.Load() {
					<-t.Context().Done()
				}
				if err := begun.visit(ctx, n, 130*time.Millisecond); err != nil {
					return err
				}
				return finished.visit(t.Context(), n, 0)
			}))
			s.start("a")
			for range 4 {
				s.sweeper()
				time.Sleep(2 * time.Second)
				s.stopAll()
			}
			equal(t, finished.calls() < 2999, true)
			mended.Store(true)
			equal(t, s.result("a"), "3000 <nil> <nil>")
			contains(t, &finished, "3000 items, 3000 calls")
			equal(t, len(s.deadLetters()), 0)
		})
	}
}

func TestFullStopKeepsTheResultsOfStepsAndTasks(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, before := range []time.Duration{100 * time.Millisecond, 3 * time.Second} { // a young task has no entity yet
			bubble(t, fmt.Sprint(nodes, " ", before), func(t *testing.T) {
				var steps, tasks atomic.Int64
				finish := func(count *atomic.Int64) int {
					time.Sleep(before + time.Second/2)
					count.Add(1)
					return 1
				}
				s := newSite(t, nodes, func(w workflow.Ctx) (string, error) {
					_, err := workflow.Step(w, "pay", func(context.Context) (int, error) { return finish(&steps), nil })
					return "paid", err
				})
				payers, pay := entity.Stored[int]("payer"), entity.NewTask[int, int]("pay")
				paid := entity.Method(payers, "paid", func(n *int, _ entity.Ctx, r entity.Result[int]) (int, error) { *n += r.Value; return *n, nil })
				begin := entity.Method(payers, "begin", func(_ *int, c entity.Ctx, _ int) (int, error) { entity.Start(c, pay, 1, paid); return 0, nil })
				total := entity.View(payers, "total", func(n *int, _ int) (int, error) { return *n, nil })
				var client *entity.Client[int]
				s.extra.Store(new(func(n *troupe.Node) error {
					client = ok(payers.Join(n, few))
					return pay.Join(n, func(context.Context, int) (int, error) { return finish(&tasks), nil }, few)
				}))
				s.stopAll()
				for _, id := range strings.Fields("a b c d e f g h") { // places the shards
					ok(begin(t.Context(), client, id, 0))
					s.start(id)
				}
				time.Sleep(time.Minute)
				s.start("last")
				ok(begin(t.Context(), client, "last", 0))
				time.Sleep(before)
				s.stopAll()
				time.Sleep(time.Minute)
				equal(t, s.result("last"), "paid<nil>")
				equal(t, fmt.Sprint(steps.Load(), tasks.Load(), ok(total(t.Context(), client, "last", 0)), len(s.deadLetters())), "9 9 1 0")
			})
		}
	}
}

func TestItemKeySurvivesRetriesCrashesAndKeyRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mails sync.Map
		var sent atomic.Int64
		s := newSite(t, 1, sweeping(rowsTo(100, 10), 5, func(ctx context.Context, r fileRow) error {
			line, repeat := mails.LoadOrStore(workflow.ItemKey(ctx), r.Line)
			equal(t, line, any(r.Line))
			time.Sleep(time.Second)
			if repeat {
				return nil
			}
			sent.Add(1)
			return errors.New("the reply was lost")
		}), workflow.Codec(newRotating()))
		s.start("a")
		time.Sleep(8 * time.Second)
		s.killSweeper()
		equal(t, s.result("a"), "100 <nil> <nil>")
		equal(t, sent.Load(), 100)
		equal(t, s.stores("a", "xxxxx"), false)
		s.start("b")
		s.result("b")
		equal(t, sent.Load(), 200)
	})
}

func TestEachItemHasItsOwnKey(t *testing.T) {
	for _, key := range []func(context.Context) string{workflow.ItemKey, entity.TaskKey} {
		inLab(t, func(t *testing.T, l *lab) {
			var keys []string
			l.start(sweeping(numbersTo(2), 1, func(ctx context.Context, _ int) error { keys = append(keys, key(ctx)); return nil }))
			l.result()
			equal(t, keys[0] == keys[1], false)
			equal(t, keys[0], "1847d2a0c7ed837c82f53a98ff91449e") // outside services store it
		})
	}
}

// Only the failed rows are imported again: github.com/tomconn/camunda-batch-example/issues/1.
func TestFailuresAreRetriedAfterTheSweepHasReturned(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var v visits
		var mended atomic.Bool
		l.start(func(w workflow.Ctx) (string, error) {
			n, err := workflow.Sweep(w, "all", numbersTo(100), 5, func(ctx context.Context, n int) error {
				err := v.visit(ctx, n, 0)
				if n%5 == 0 && !mended.Load() {
					return errDeclined
				}
				return err
			})
			if n < 82 {
				return "", err
			}
			return fmt.Sprint(n), l.do(w, "report")
		})
		ctx := t.Context()
		equal(t, len(wantItems(t, l.Manager, 80, 0, 20, 0)), 20)
		ok(l.SkipItems(ctx, "a", "all", 5))
		_, err := l.Result(ctx, "a")
		is(t, err, errDeclined)
		contains(t, err, "and 9 more")
		mended.Store(true)
		ok(l.RetryItems(ctx, "a", "all", 10, 15))
		equal(t, l.result(), "82<nil>")
		_, err = l.RetryItems(ctx, "a", "all")
		is(t, err, workflow.ErrCannotRestart)
		l.expect(workflow.Succeeded, "report")
		ok(l.Restart(ctx, "a", workflow.From("all/failures")))
		equal(t, l.result(), "99<nil>")
		contains(t, &v, "100 items, 119 calls")
		ok(l.Restart(ctx, "a", workflow.From("all/0")))
		equal(t, l.result(), "100<nil>")
		contains(t, &v, "100 items, 219 calls")
	})
}

func TestSweepBoundsItsFailures(t *testing.T) {
	tier.Need(t, tier.Long)
	for count, bytes := range map[int]int{600: 60_000, 120_000: 0} {
		for _, failure := range []error{errDeclined, entity.RetryAfter(time.Hour, errProvider)} {
			synctest.Test(t, func(t *testing.T) {
				var mended atomic.Bool
				s := newSite(t, 1, sweeping(rowsTo(count, bytes), 500, func(context.Context, fileRow) error {
					if mended.Load() {
						return nil
					}
					return failure
				}))
				s.start("a")
				time.Sleep(time.Minute)
				info := ok(s.App(0).Sweeps(t.Context(), "a"))[0]
				kept := len(info.Failures)
				equal(t, kept > count/4 && kept < count, true)
				want := fmt.Sprint(count, " <nil> <nil>")
				if entity.IsPermanent(failure) {
					want = fmt.Sprint(kept, " ", count-kept, " items of all have failed <nil>")
				} else {
					contains(t, s.why(), "whose sweep takes no new items")
				}
				mended.Store(true)
				equal(t, ok(s.App(0).RetryItems(t.Context(), "a", "all")), kept)
				equal(t, s.result("a"), want)
			})
		}
	}
}

func TestEndlessSweepGivesWay(t *testing.T) {
	endless := func(options ...entity.Option) function {
		return sweeping(numbersTo(1e9), 1, new(visits).taking(7*time.Second), options...)
	}
	inLab(t, func(t *testing.T, l *lab) {
		l.start(endless(entity.Uninterruptible()))
		check(l.Cancel(t.Context(), "a"))
		contains(t, l.result(), "9 workflow: cancelled")
	})
	inLab(t, func(_ *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			workflow.Go(w, endless())
			panic(workflow.Sleep(w, "wait", time.Minute))
		})
		l.expect(workflow.Stalled, "")
	})
	inLab(t, func(t *testing.T, l *lab) {
		l.start(endless(), workflow.Parallel(1))
		check(l.Start(t.Context(), "b", none))
		time.Sleep(time.Minute)
		equal(t, ok(l.Sweeps(t.Context(), "b"))[0].Succeeded > 0, true)
	})
}

func TestTerminatedSweepGoesOnAfterARestart(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var v visits
		l.start(sweeping(numbersTo(20), 1, v.taking(9*time.Second)))
		check(l.Terminate(t.Context(), "a", ""))
		time.Sleep(time.Minute)
		contains(t, &v, "7 calls, 0 running")
		ok(l.Restart(t.Context(), "a"))
		equal(t, l.result(), "20 <nil> <nil>")
		contains(t, &v, "20 items, 21 calls")
	})
}

// The exported run has three pages in the form of release 0.5.0. Item 3 is being retried, and item 4 has failed.
func TestSweepGoesOnFromPagesWithoutCheckpoints(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var good visits
		l.deploy(sweeping(numbersTo(600), 2, func(ctx context.Context, n int) error {
			if n == 599 {
				return errDeclined
			}
			return good.visit(ctx, n, time.Second)
		}))
		ok(l.Replay(t.Context(), "a", ok(os.ReadFile("testdata/short_pages.json"))))
		equal(t, l.result(), "598 all item 4: declined\nall item 599: declined <nil>")
		contains(t, &good, "418 items, 418 calls")
	})
}

func TestASourceThatHangsAfterSomeItemsIsFailingAfterTenMinutes(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var v visits
		mended := time.Now().Add(15 * time.Minute)
		l.start(sweeping(func(ctx context.Context, after int) iter.Seq2[int, error] {
			if time.Now().After(mended) {
				return numbersTo(9)(ctx, after)
			}
			return func(yield func(int, error) bool) {
				numbersTo(5)(ctx, after)(yield)
				<-ctx.Done()
			}
		}, 2, v.taking(0)))
		time.Sleep(9*time.Minute + time.Second)
		run := ok(l.Status(t.Context(), "a"))
		equal(t, run.Failing, true)
		contains(t, run.Pending, "it has yielded nothing for 10m")
		equal(t, l.result(), "9 <nil> <nil>")
		contains(t, &v, "9 items, 9 calls")
	})
}

func TestCrashKeepsWhatFinishedItemsHaveStreamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := entity.NewStream[int]("lines")
		s := newSite(t, 1, sweeping(numbersTo(60), 1, func(ctx context.Context, n int) error {
			defer time.Sleep(time.Second)
			return lines.Write(ctx, n)
		}))
		s.extra.Store(new(func(n *troupe.Node) error { return lines.Join(n, few) }))
		s.redeploy()
		s.start("a")
		time.Sleep(42 * time.Second)
		s.killSweeper()
		equal(t, s.result("a"), "60 <nil> <nil>")
		seen := map[int]bool{}
		for chunk, err := range lines.Read(t.Context(), s.App(0).Runs, "a", 0) {
			equal(t, ok(chunk, err).Reset, false)
			seen[chunk.Value] = true
		}
		equal(t, len(seen), 60)
	})
}

// A request is stored, so it outlasts the node that has yet to carry it out, and slow commits lose no item.
func TestSweepUnderRandomFaultsAndRequests(t *testing.T) {
	for seed := range uint64(tier.Size(2, 30)) {
		bubble(t, fmt.Sprint(seed), func(t *testing.T) {
			const count = 600
			var succeeded visits
			var mended atomic.Bool
			s := newSite(t, 2, func(w workflow.Ctx) (string, error) {
				n, err := workflow.Sweep(w, "all", rowsTo(count, 3000), 8, func(ctx context.Context, r fileRow) error {
					if r.Line%7 > 1 || mended.Load() {
						return succeeded.visit(ctx, r.Line, 2*time.Second)
					}
					return [...]error{errProvider, errDeclined}[r.Line%7]
				})
				return fmt.Sprint(n), err
			})
			ctx, random := t.Context(), rand.New(rand.NewPCG(seed, 1))
			s.start("a")
			time.Sleep(15 * time.Second)
			ok(s.App(0).SkipItems(ctx, "a", "all", 7, 8))
			faults := []func(){s.killSweeper, s.stopAll, s.redeploy, func() { ok(s.App(0).RetryItems(ctx, "a", "all")) }, func() {
				check(s.App(0).Cancel(ctx, "a"))
				s.result("a")
				ok(s.App(0).Restart(ctx, "a"))
			}}
			for range 12 {
				s.db.delay.Store(random.Int64N(int64(300 * time.Millisecond)))
				faults[random.IntN(len(faults))]()
				s.sweeper()
				time.Sleep(time.Duration(random.IntN(12_000)) * time.Millisecond)
			}
			time.Sleep(time.Minute)
			mended.Store(true)
			contains(t, s.result("a"), "declined")
			ok(s.App(0).RetryItems(ctx, "a", "all"))
			equal(t, s.result("a"), "598<nil>")
			contains(t, &succeeded, "598 items")
			wantItems(t, s.App(0).Manager, count-2, 0, 0, 2)
		})
	}
}

func TestAPausedSweepLeavesItsSlotToOtherKeys(t *testing.T) {
	bubble(t, "one slot", func(t *testing.T) {
		ctx, limit := t.Context(), entity.NewLimit("api", entity.Total(1))
		var calls atomic.Int64
		s := limitedSite(t, 1, limit, func(w workflow.Ctx) (string, error) {
			n, err := workflow.Sweep(w, "rows", numbersTo(20), 4, func(context.Context, int) error {
				calls.Add(1)
				time.Sleep(time.Second)
				return nil
			}, limit.For(w.ID()))
			return fmt.Sprint(n), err
		}, workflow.Parallel(1))
		check(limit.Pause(ctx, s.Node(0), "cancelled"))
		s.start("paused")
		time.Sleep(8500 * time.Millisecond)
		check(limit.Pause(ctx, s.Node(0), "paused"))
		s.start("cancelled")
		s.start("other")
		time.Sleep(40 * time.Second)
		equal(t, s.status("other").Status, workflow.Succeeded)
		check(s.App(0).Cancel(ctx, "cancelled"))
		time.Sleep(time.Minute)
		equal(t, s.status("cancelled").Status, workflow.Cancelled)
		contains(t, s.why(), `key "paused" has been paused`)
		check(limit.Resume(ctx, s.Node(0), "paused"))
		contains(t, s.result("paused"), "20")
		equal(t, calls.Load(), 40)
	})
}

type (
	billedRow struct {
		Line int
		Note string
	}
	bareRow  struct{ Line int }
	namedRow billedRow
)

func (r billedRow) ItemID() string { return fmt.Sprint(r.Line, r.Note) }
func (r bareRow) ItemID() string   { return fmt.Sprint(r.Line) }
func (r namedRow) ItemID() string  { return fmt.Sprint(r.Line) }

// chargingOne sweeps one row, whose attempts each take 2 s and then fail.
func chargingOne[T comparable](row func() T, keys *sync.Map) function {
	source := func(_ context.Context, after T) iter.Seq2[T, error] {
		return func(yield func(T, error) bool) {
			if after == *new(T) {
				yield(row(), nil)
			}
		}
	}
	return sweeping(source, 1, func(ctx context.Context, r T) error {
		keys.Store(r, workflow.ItemKey(ctx))
		time.Sleep(2 * time.Second)
		return errDeclined
	})
}

func TestItemKeySurvivesAChangedRow(t *testing.T) {
	same := func(t *testing.T, keys *sync.Map, before, after any) {
		first, _ := keys.Load(before)
		second, repeated := keys.Load(after)
		equal(t, repeated, true)
		equal(t, first, second)
	}
	inLab(t, func(t *testing.T, l *lab) {
		var keys sync.Map
		l.start(chargingOne(func() billedRow { return billedRow{1, "EUR"} }, &keys))
		l.deploy(chargingOne(func() bareRow { return bareRow{1} }, &keys))
		ok(l.Restart(t.Context(), "a", workflow.From("all/failures")))
		time.Sleep(time.Minute)
		same(t, &keys, billedRow{1, "EUR"}, bareRow{1})
	})
	bubble(t, "read again after a crash", func(t *testing.T) {
		var keys sync.Map
		var reads atomic.Int64
		s := newSite(t, 1, chargingOne(func() namedRow { return namedRow{1, fmt.Sprint(reads.Add(1))} }, &keys))
		s.start("a")
		time.Sleep(time.Second)
		s.crashEach()
		s.result("a")
		same(t, &keys, namedRow{1, "1"}, namedRow{1, "2"})
	})
}

func TestAStructWithoutItemIDGetsNoKey(t *testing.T) {
	type plainRow billedRow
	bubble(t, "it would get another after a crash", func(t *testing.T) {
		var keys sync.Map
		var reads atomic.Int64
		s := newSite(t, 1, chargingOne(func() *plainRow { return &plainRow{1, fmt.Sprint(reads.Add(1))} }, &keys))
		s.start("a")
		time.Sleep(time.Second)
		s.crashEach()
		time.Sleep(5 * time.Minute)
		for row, key := range keys.Range {
			t.Errorf("%v has got the key %s", row, key)
		}
	})
	inLab(t, func(t *testing.T, l *lab) {
		var keys sync.Map
		l.start(chargingOne(func() plainRow { return plainRow{1, "EUR"} }, &keys))
		time.Sleep(time.Minute)
		contains(t, ok(l.Sweeps(t.Context(), "a"))[0].Failures[0].Error, "give workflow_test.plainRow the method ItemID")
		l.deploy(chargingOne(func() namedRow { return namedRow{1, "EUR"} }, &keys))
		ok(l.RetryItems(t.Context(), "a", "all"))
		time.Sleep(time.Minute)
		_, hasKey := keys.Load(namedRow{1, "EUR"})
		equal(t, hasKey, true)
	})
	bubble(t, "a time is its own identity", func(t *testing.T) {
		var keys sync.Map
		s := newSite(t, 1, chargingOne(time.Now, &keys))
		s.start("a")
		contains(t, s.result("a"), errDeclined.Error())
	})
}

func TestLimitedItemsGoInOrderAndAHolderIsNamed(t *testing.T) {
	bubble(t, "one permit", func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // lets the next item end
		limit := entity.NewLimit("api", entity.Total(1))
		var calls atomic.Int64
		s := limitedSite(t, 1, limit, sweeping(numbersTo(400), 16, func(_ context.Context, n int) error {
			if turn := int(calls.Add(1)); turn > n+1 {
				t.Errorf("item %d has turn %d", n, turn)
			}
			time.Sleep(10 * time.Millisecond)
			if n == 300 {
				<-t.Context().Done()
			}
			return nil
		}, limit.For("acme")))
		s.start("a")
		time.Sleep(time.Minute)
		ok(s.App(0).SkipItems(t.Context(), "a", "all"))
		time.Sleep(time.Minute)
		contains(t, s.why(), "all item 300")
	})
}
