//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// An uploader stands for a service that applies each idempotency key once.
type uploader struct {
	mu      sync.Mutex
	keys    map[string]bool
	items   []int
	batches int
}

// batch collects items until none comes for 10 s, and then uploads them. It continues after each third item.
func (u *uploader) batch(w workflow.Ctx, items []int) (int, error) {
	for i := range 3 {
		item, err := ping.Wait(w, fmt.Sprint("item ", i), 10*time.Second)
		if errors.Is(err, workflow.ErrTimeout) {
			return workflow.Step(w, "upload", func(ctx context.Context) (int, error) { return u.upload(ctx, items), nil })
		} else if err != nil {
			return 0, err
		}
		items = append(items, item)
	}
	return 0, workflow.Continue(w, items)
}

func (u *uploader) upload(ctx context.Context, items []int) int {
	time.Sleep(3 * time.Second)
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.keys[entity.TaskKey(ctx)] {
		u.keys[entity.TaskKey(ctx)], u.items, u.batches = true, append(u.items, items...), u.batches+1
	}
	return len(items)
}

func TestEverySignalIsHandledOnceBySomeRun(t *testing.T) {
	for _, how := range []string{"direct", "from a method", "under faults"} {
		bubble(t, how, func(t *testing.T) {
			u := &uploader{keys: map[string]bool{}}
			flow, senders := workflow.New("batch", u.batch, workflow.StartOnSignal()), entity.Stored[int]("sender")
			relay := entity.Method(senders, "send", func(_ *int, c entity.Ctx, item int) (int, error) {
				return 0, ping.SendOrStart(c, flow.On(c), "a", []int(nil), item)
			})
			type app struct {
				runs    *workflow.Runs[[]int, int]
				senders *entity.Client[int]
			}
			c := troupetest.New(t, 3, func(n *troupe.Node) (app, error) {
				return app{ok(flow.Join(n, few)), ok(senders.Join(n, few))}, nil
			}, sharedStore(store.NewMemory()))
			var sent []int
			for i := range 100 {
				ctx := entity.WithKey(t.Context(), fmt.Sprint(i))
				if how == "from a method" {
					ok(relay(ctx, c.App(0).senders, "x", i))
				} else {
					check(ping.SendOrStart(ctx, c.App(0).runs, "a", []int(nil), i))
				}
				if how == "under faults" && i%20 == 7 {
					c.Kill(1 + i/20%2)
					check(c.Restart(1 + i/20%2))
				}
				time.Sleep([]time.Duration{1, 1, 10, 1, 1, 1, 11, 12, 1, 14}[i%10] * time.Second)
				if how != "from a method" { // a retry, which may reach a later run
					check(ping.SendOrStart(ctx, c.App(0).runs, "a", []int(nil), i))
				}
				sent = append(sent, i)
			}
			ok(c.App(0).runs.Result(t.Context(), "a"))
			if !slices.Equal(u.items, sent) || u.batches < 20 {
				t.Errorf("%d batches have %v", u.batches, u.items)
			}
		})
	}
}

func TestTheNextRunStartsWithoutTraffic(t *testing.T) {
	for _, end := range []error{nil, errDeclined} {
		inLab(t, func(t *testing.T, l *lab) {
			l.start(func(w workflow.Ctx) (string, error) {
				n := ok(ping.Wait(w, "item", entity.Forever))
				check(workflow.Sleep(w, "work", time.Hour))
				return "", errors.Join(l.do(w, fmt.Sprint(n)), end)
			}, workflow.StartOnSignal(), workflow.Retention(90*time.Minute), workflow.Deadline(80*time.Minute))
			for i := range 3 {
				l.signal(i)
			}
			time.Sleep(2*time.Hour + time.Minute)
			l.sandbox.Restart()
			equal(t, l.expect(workflow.Waiting, "0 1").Untaken, 0)
			_, err := l.Result(t.Context(), "a")
			is(t, err, end)
			l.signal(3) // a plain Send starts one too
			time.Sleep(2 * time.Hour)
			equal(t, strings.Join(l.executed(), " "), "0 1 2 3")
			equal(t, l.Stats().Started, 4)
			equal(t, l.Stats().Succeeded+l.Stats().Failed, 4)
			time.Sleep(time.Hour)
			is(t, ping.Send(t.Context(), l.Runs, "a", 0), workflow.ErrNotFound)
		})
	}
}

func TestSignalsThatNoRunTakesDoNotStartRunsForEver(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		version := func(failure error) function {
			return func(w workflow.Ctx) (string, error) {
				if err := errors.Join(workflow.Sleep(w, "sleep", 90*time.Second), l.refuse(w, "connect", failure)); err != nil {
					return "", err
				}
				for i := 0; ; i++ {
					if _, err := ping.Wait(w, fmt.Sprint(i), time.Second); err != nil {
						return fmt.Sprint(i), nil
					}
				}
			}
		}
		l.start(version(errDeclined), workflow.StartOnSignal())
		for i := range 1000 {
			l.signal(i)
		}
		time.Sleep(time.Hour)
		equal(t, l.expect(workflow.Failed, "!connect !connect").Untaken, 1000)
		l.deploy(version(nil), workflow.StartOnSignal())
		l.signal(1000)
		equal(t, l.result(), "1001<nil>")
	})
}

func TestAStoppedRunLeavesItsSignalsToTheNextThatASignalStarts(t *testing.T) {
	for _, how := range []workflow.Status{workflow.Cancelled, workflow.Terminated, "deleted"} {
		t.Run(string(how), func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				ctx := t.Context()
				_, runs := l.child("batch", func(w workflow.Ctx, input int) (int, error) {
					if err := workflow.Sleep(w, "sleep", time.Hour); err != nil {
						return 0, err
					}
					for i := 0; ; i++ {
						n, err := ping.Wait(w, fmt.Sprint(i), time.Second)
						if err != nil {
							return input, nil
						}
						input += n
					}
				}, workflow.StartOnSignal())
				check(ping.SendOrStart(ctx, runs, "a", 100, 1))
				want := 203
				switch how {
				case workflow.Cancelled:
					check(runs.Cancel(ctx, "a"))
				case workflow.Terminated:
					check(runs.Terminate(ctx, "a", ""))
				default:
					check(runs.Delete(ctx, "a"))
					want = 202
				}
				time.Sleep(time.Minute)
				if run, err := runs.Status(ctx, "a"); how != "deleted" && (run.Status != how || run.Untaken != 1) {
					t.Errorf("the run is %+v, %v", run, err)
				}
				check(ping.SendOrStart(ctx, runs, "a", 200, 2))
				equal(t, ok(runs.Result(ctx, "a")), want)
			})
		})
	}
}

func TestAParentGetsTheResultOfARunThatIsFollowedByAnother(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		child, children := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
			check(workflow.Sleep(w, "sleep", time.Hour))
			return ping.Wait(w, "wait", entity.Forever)
		}, workflow.StartOnSignal())
		l.start(func(w workflow.Ctx) (string, error) {
			n, err := workflow.Child(w, "child", child, "c", 0)
			return fmt.Sprint(n), err
		})
		check(ping.Send(t.Context(), children, "c", 1))
		check(ping.Send(t.Context(), children, "c", 2))
		equal(t, l.result(), "1<nil>")
		equal(t, ok(children.Result(t.Context(), "c")), 2)
	})
}

func TestOneSignalStartsOneRun(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.deploy(func(w workflow.Ctx) (string, error) { return "", errors.Join(l.do(w, "charge"), errDeclined) }, workflow.StartOnSignal())
		check(ping.SendOrStart(t.Context(), l.Runs, "a", none, 1))
		l.expect(workflow.Failed, "charge")
		l.signal(2)
		equal(t, l.expect(workflow.Failed, "charge charge").Untaken, 2)
	})
}

func TestTheRunThatReplacesAChildGetsItsSignals(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		child, children := l.child("child", func(w workflow.Ctx, _ int) (int, error) {
			if err := workflow.Sleep(w, "sleep", time.Hour); err != nil {
				return 0, err
			}
			return ping.Wait(w, "wait", time.Hour)
		}, workflow.StartOnSignal())
		l.start(quoting(new(atomic.Int32), child))
		check(ping.Send(t.Context(), children, "c", 7))
		check(l.Cancel(t.Context(), "a"))
		l.expect(workflow.Cancelled, "")
		check(l.Start(t.Context(), "b", none))
		equal(t, fmt.Sprint(l.Result(t.Context(), "b")), "7<nil>")
	})
}
