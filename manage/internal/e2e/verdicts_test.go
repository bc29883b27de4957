//go:build full || acceptance

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// join adds declarations to all nodes, and returns the context of the first.
func (s *parcels) join(all ...entity.Joinable) (ctx context.Context) {
	for i := 2; i >= 0; i-- {
		var err error
		ctx, err = entity.Join(s.t.Context(), s.Node(i), entity.Sharding{Shards: 6}, all...)
		succeed(s.t, err)
	}
	return ctx
}

func TestASmallShareOfFailuresThatReachCallersIsAProblem(t *testing.T) {
	t.Parallel()
	panics := func(context.Context) error { panic("nil map") }
	for _, tt := range []struct {
		part    string
		every   int64
		fault   func(context.Context) error
		problem string
	}{
		{"scan", 10, panics, `"failing","why":"method parcel/scan`},
		{"scan", 30, failWith(errNoTariff), `"failing","why":"method parcel/scan`},
		{"scan", 10, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, `"slow","why":"method parcel/scan`},
		{"authorize scan", 10, panics, `"failing","why":"route POST /hooks`},
		{"text", 10, failWith(errors.New("no credit")), `"failing","why":"task text`},
		{"scan", 100, panics, ""},
		{"notified", 20, failWith(errNoTariff), ""}, // the inbox retries it
	} {
		t.Run(fmt.Sprint(tt.part, " ", tt.every), func(t *testing.T) {
			withParcels(t, func(s *parcels) {
				var calls atomic.Int64
				s.faults.Store(tt.part, func(ctx context.Context) error {
					if n := calls.Add(1); n%tt.every == 0 {
						return tt.fault(ctx)
					}
					return nil
				})
				s.traffic(2*time.Minute, 200*time.Millisecond)
				if tt.problem == "" {
					s.want(overviewPath, `"what":"failing"`, 0)
					return
				}
				s.want(overviewPath, tt.problem, 1)
				s.faults.Clear()
				s.traffic(3*time.Minute, time.Second)
				s.want(overviewPath, `"problems"`, 0)
			})
		})
	}
}

func TestErrorsOfRequestsAndCallsNeedTheToken(t *testing.T) {
	withParcels(t, func(s *parcels) {
		people := entity.Stored[int]("person")
		enrol := entity.Method(people, "enrol", func(*int, entity.Ctx, struct{ Born time.Time }) (int, error) { return 0, nil })
		api := gateway.New(gateway.AllowAll)
		gateway.Post(api, "/people/{id}", people.From(s.join(people)), enrol)
		s.faults.Store("authorize start", failWith(errors.New("the token hunter2 is unknown")))
		s.faults.Store("scan", func(context.Context) error { panic("card DE44500105") })
		for range 180 {
			api.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/people/a", strings.NewReader(`{"Born":"31.12.1980"}`)))
			s.traffic(time.Second, time.Second)
		}
		for _, path := range []string{overviewPath, activityPath, "/why"} {
			locked := s.send("", "GET", path, "").Body.String()
			for secret, class := range map[string]string{"hunter2": "403 Forbidden", "31.12.1980": "400 Bad Request", "DE44500105": "panic"} {
				if strings.Contains(locked, secret) || !strings.Contains(locked, class) {
					s.t.Errorf("without the token, %s shows %q or lacks %q", path, secret, class)
				}
				if !strings.Contains(s.get(path), secret) {
					s.t.Errorf("with the token, %s lacks %q", path, secret)
				}
			}
		}
	})
}

func TestStepsOfALoopShareOneName(t *testing.T) {
	withParcels(t, func(s *parcels) {
		names := []string{"charge card", "charge fee", "print the invoice"}
		for i := range 60 {
			guest := fmt.Sprintf("guest%c%c", 'a'+i/26, 'a'+i%26)
			names = append(names, "mail "+guest+"@example.org", "print the badge of "+guest+" Lee", "seat:"+guest, "greet-"+guest, "thank/"+guest)
		}
		party := workflow.New("party", func(w workflow.Ctx, _ int) (_ int, err error) {
			for i := 0; i < len(names) && err == nil; i++ {
				_, err = workflow.Step(w, names[i], func(context.Context) (int, error) { time.Sleep(time.Second); return 0, nil })
			}
			return 0, err
		})
		ctx := s.join(party)
		time.Sleep(time.Minute)
		succeed(s.t, party.From(ctx).Start(ctx, "a", 0))
		time.Sleep(20 * time.Second)
		s.get(activityPath) // a dashboard sees the first names
		time.Sleep(5 * time.Minute)
		text := s.metrics()
		if n := strings.Count(text+s.get(activityPath), "guest"); n > 0 {
			s.t.Errorf("the metrics and the dashboard name a guest %d times", n)
		}
		for name, count := range map[string]int{
			"charge card": 1, "charge fee": 1, "print the invoice": 1, "mail *": 60, "print the badge of *": 60, "seat:*": 60, "greet-*": 60, "thank/*": 60,
		} {
			if want := fmt.Sprintf(`name=%q,outcome="succeeded",type="workflow.party"} %d`, name, count); !strings.Contains(text, want) {
				s.t.Errorf("the metrics lack %s", want)
			}
		}
	})
}

func TestRepeatedCrashesAreAProblem(t *testing.T) {
	for _, tt := range []struct {
		name    string
		size    int
		crashes []int // together
	}{{"one of three", 3, []int{0}}, {"the only node", 1, []int{0}}, {"a zone", 7, []int{4, 5, 6}}} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := store.NewMemory()
				c := troupetest.New(t, tt.size, func(n *troupe.Node) (http.Handler, error) { return manage.Handler(n, manage.Options{}) },
					func(_ int, c *troupe.Config) { c.Store = db })
				restart := func(times int, stop func(int)) {
					for range times {
						for _, i := range tt.crashes {
							stop(i)
						}
						for _, i := range tt.crashes {
							succeed(t, c.Restart(i))
						}
						time.Sleep(15 * time.Second)
					}
				}
				expect := func(after string, want int) {
					w := httptest.NewRecorder()
					c.App(0).ServeHTTP(w, httptest.NewRequest("GET", overviewPath, nil))
					var o manage.Overview
					succeed(t, json.Unmarshal(w.Body.Bytes(), &o))
					if len(o.Problems) != want || want > 0 && o.Problems[0].What != "crashes" {
						t.Errorf("after %s, the problems are %v, want %d", after, o.Problems, want)
					}
				}
				restart(4, func(i int) { succeed(t, c.Leave(i)) })
				restart(1, c.Kill)
				expect("four deployments and one crash", 0)
				restart(8, c.Kill)
				expect("nine crashes", 1)
				time.Sleep(15 * time.Minute)
				expect("a quarter of an hour", 0)
			})
		})
	}
}

// slowDown deploys a release whose method scan takes about 475 ms instead of 51.
func (s *parcels) slowDown() {
	s.faults.Store("scan", func(context.Context) error { time.Sleep(43 * time.Millisecond); return nil })
	s.traffic(5*time.Minute, time.Second)
	s.deploy("2.5.0")
	s.faults.Store("scan", func(context.Context) error { time.Sleep(467 * time.Millisecond); return nil })
	s.traffic(3*time.Minute, time.Second)
}

func TestTheHistoryOfAMethodOutlastsADeployment(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.slowDown()
		type row struct {
			Label          string
			Timed, Seconds []float64
		}
		var doc struct{ Rows []row }
		succeed(s.t, json.Unmarshal([]byte(s.get(activityPath)), &doc))
		scan := doc.Rows[slices.IndexFunc(doc.Rows, func(r row) bool { return r.Label == "method parcel/scan" })]
		for minute, want := range map[int]float64{53: 0.051, 58: 0.475} {
			if mean := scan.Seconds[minute] / max(scan.Timed[minute], 1); mean < 0.9*want || mean > 1.1*want || scan.Timed[minute] > 62 {
				s.t.Errorf("minute %d has %v calls with a mean of %v s, want 60 with %v", minute, scan.Timed[minute], mean, want)
			}
		}
	})
}

func TestASlowReleaseAndCrashesInChromium(t *testing.T) {
	t.Parallel()
	p, do := browseParcelsFrom(t, 11*time.Minute)
	do((*parcels).slowDown)
	p.Click("#ranking", "method parcel/scan")
	p.Await(`/4\d\d in all/.test(text("#activity"))`) // the current members have had 180 calls
	p.InBothLayouts("parcels-slowed")
	do(func(s *parcels) {
		for range 3 {
			s.Kill(2)
			succeed(s.t, s.Restart(2))
			time.Sleep(20 * time.Second)
		}
	})
	p.Goto("/overview")
	p.Await(`text("#problems").includes("Members keep crashing")`)
	p.InBothLayouts("parcels-crashes")
	p.Click("#problems", "^Members keep crashing")
	p.Await(`all(".node").filter(e => /Uptime \d/.test(e.innerText)).length == 3`)
	p.InBothLayouts("parcels-uptime")
}

// retryFor starts a run and a task every two seconds. Each returns err until its attempt has the given number.
func (s *parcels) retryFor(d time.Duration, lastAttempt int, err error) {
	try := func(ctx context.Context) (int, error) {
		if entity.TaskAttempt(ctx) < lastAttempt {
			return 0, entity.RetryAfter(5*time.Second, err)
		}
		return lastAttempt, nil
	}
	export := workflow.New("export", func(w workflow.Ctx, _ int) (int, error) { return workflow.Step(w, "poll", try) })
	task, reports := entity.NewTask[int, int]("poll"), entity.Stored[int]("report")
	done := entity.Method(reports, "done", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	order := entity.Method(reports, "order", func(_ *int, c entity.Ctx, _ int) (int, error) { entity.Start(c, task, 0, done); return 0, nil })
	ctx := s.join(export, task.Using(func(ctx context.Context, _ int) (int, error) { return try(ctx) }), reports)
	for i := range int(d / (2 * time.Second)) {
		succeed(s.t, export.From(ctx).Start(ctx, fmt.Sprint(i), 0), order.Tell(ctx, reports.From(ctx), fmt.Sprint(i), 0))
		time.Sleep(2 * time.Second)
	}
}

func TestPollingIsNoFailure(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.retryFor(3*time.Minute, 5, entity.Error("not ready"))
		s.want(overviewPath, `"problems"|reports that|"failed":[1-9]`, 0)
		for _, kind := range []string{"step", "task"} {
			if got := s.charted(kind); got[0] == 0 || got[1] == 0 || got[3] > 0 || s.stepWarnings.Load() > 0 {
				s.t.Errorf("the outcomes of the %s are %v, with %d warnings", kind, got, s.stepWarnings.Load())
			}
		}
	})
}

func TestAProblemWithRetriesHasItsRealAge(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.retryFor(3*time.Minute, 9, errors.New("the service is down"))
		var o manage.Overview
		succeed(s.t, json.Unmarshal([]byte(s.get(overviewPath)), &o))
		var oldest time.Duration
		for _, p := range o.Problems {
			since, err := time.Parse(time.RFC3339, p.Since)
			succeed(s.t, err)
			oldest = max(oldest, time.Since(since))
		}
		if oldest < 170*time.Second || oldest > 190*time.Second {
			s.t.Errorf("the oldest problem is %v old, want three minutes", oldest)
		}
	})
}
