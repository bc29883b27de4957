//go:build full || acceptance

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/manage/prometheus"
)

const activityPath = "/cluster/activity"

var (
	errRotated  = fmt.Errorf("%w: %w", entity.Error("the signature does not match"), gateway.ErrUnauthenticated)
	errNoTariff = fmt.Errorf("no tariff for zone EU: %w", entity.ErrTemporary)
)

func (s *parcels) metrics() (text string) {
	for i := range 3 {
		w := httptest.NewRecorder()
		prometheus.Handler(s.Node(i)).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		text += w.Body.String()
	}
	return text
}

// charted returns the outcomes in the charts of one kind of work.
func (s *parcels) charted(kind string) (sum [5]int) {
	var doc struct {
		Charts map[string]map[string]struct{ Outcomes []int }
	}
	succeed(s.t, json.Unmarshal([]byte(s.get(activityPath)), &doc))
	for _, minute := range doc.Charts[kind] {
		for i, n := range minute.Outcomes {
			sum[i] += n
		}
	}
	return sum
}

func TestWorkThatKeepsFailingIsAProblemUntilItIsFixed(t *testing.T) {
	t.Parallel()
	panics := func(context.Context) error { panic("nil map") }
	for name, tt := range map[string]struct {
		part                 string
		fault                func(context.Context) error
		what, subject, cause string
	}{
		"panic":          {"scan", panics, "failing", "method parcel/scan", "panic: nil map"},
		"temporary":      {"scan", failWith(errNoTariff), "failing", "method parcel/scan", "no tariff"},
		"undeclared":     {"scan", failWith(errors.New("no such column")), "refusing", "method parcel/scan", "no such column"},
		"stored message": {"notified", failWith(errNoTariff), "failing", "method parcel/notified", "no tariff"},
		"401":            {"authorize scan", failWith(errRotated), "refusing", "route POST /hooks/scans/{id}", "401 Unauthorized: the signature"},
		"500":            {"authorize start", panics, "failing", "route POST /deliveries/{id}", "500 Internal Server Error: panic: nil map"},
		"task":           {"text", failWith(errors.New("no credit")), "failing", "task text", "no credit"},
		"step":           {"plan", failWith(errors.New("no map")), "failing", "step delivery/plan tour", "no map"},
		"run":            {"plan", failWith(errors.New("no map")), "failing", "run delivery", "no map"},
		"timeout":        {"scan", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, "slow", "method parcel/scan", ""},
		"near deadline":  {"scan", func(context.Context) error { time.Sleep(9 * time.Second); return nil }, "slow", "method parcel/scan", "it took 9"},
	} {
		t.Run(name, func(t *testing.T) {
			withParcels(t, func(s *parcels) {
				s.traffic(30*time.Second, time.Second)
				s.faults.Store(tt.part, tt.fault)
				s.traffic(2*time.Minute, time.Second)
				s.want(overviewPath, fmt.Sprintf(`"what":%q,"why":"%s: [^"]*the latest: [^,]*%s`, tt.what, tt.subject, tt.cause), 1)
				s.want(overviewPath, `"why":"(method parcel/pay|route POST /parcels)`, 0)
				s.faults.Clear()
				s.traffic(4*time.Minute, time.Second)
				s.want(overviewPath, `"problems"`, 0)
				s.want(overviewPath, tt.subject+" is "+tt.what+".*"+tt.subject+" is no longer", 1)
			})
		})
	}
}

func TestTheCauseOfA401QuotesNoCredentials(t *testing.T) {
	withParcels(t, func(s *parcels) {
		for cause, err := range map[string]error{"the signature does not match": errRotated, "the credentials are": gateway.ErrUnauthenticated} {
			s.faults.Store("authorize scan", failWith(fmt.Errorf("want hunter2: %w", err)))
			s.traffic(2*time.Minute, time.Second)
			s.want(overviewPath, `"what":"refusing","why":"[^"]*401 Unauthorized: `+cause, 1)
			for _, path := range []string{overviewPath, activityPath, "/why"} {
				s.want(path, "hunter2", 0)
			}
		}
	})
}

func TestOrdinaryErrorsAndBriefFaultsAreNoProblem(t *testing.T) {
	withParcels(t, func(s *parcels) {
		for range 4 {
			s.traffic(15*time.Minute, 3*time.Second)
			s.faults.Store("scan", failWith(errNoTariff))
			s.traffic(10*time.Second, 100*time.Millisecond)
			s.faults.Clear()
		}
		s.want(overviewPath, `"problems"|reports that`, 0)
		s.want(activityPath, `"label":"route`, 3)
	})
}

func TestTheRetriesOfOneMessageDoNotBlameItsMethod(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.faults.Store("scan", failWith(errNoTariff))
		succeed(s.t, s.scan.SendDurable(s.App(0).ctx, s.parcels.From(s.App(0).ctx), "a", 0))
		time.Sleep(5 * time.Minute)
		s.want(overviewPath, `"problems".*no tariff`, 1)
		s.want(overviewPath, "method parcel/scan", 0)
	})
}

func TestOneFailingNodeIsNamed(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.faults.Store("scan", func(ctx context.Context) error {
			if ctx.(entity.Ctx).Node() == s.Node(1).ID() {
				return errNoTariff
			}
			return nil
		})
		s.traffic(time.Minute, 500*time.Millisecond)
		s.want(overviewPath, fmt.Sprintf(`"group":"method parcel/scan"\},"nodes":\["%s"\]`, s.Address(1)), 1)
	})
}

func TestARareMethodThatAlwaysFailsIsAProblem(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.faults.Store("scan", failWith(errNoTariff))
		for i, ctx := 1, s.App(0).ctx; i <= 6; i++ {
			succeed(s.t, s.scan.Tell(ctx, s.parcels.From(ctx), "a", 0))
			time.Sleep(6 * time.Minute)
			s.want(overviewPath, `"what":"failing"`, i/5)
		}
		time.Sleep(time.Hour)
		s.want(overviewPath, `"problems"`, 0)
		s.want(activityPath, "parcel/scan", 0)
	})
}

func TestEachCallIsCountedOnce(t *testing.T) {
	withParcels(t, func(s *parcels) {
		for _, fault := range []func(context.Context) error{
			failWith(nil), failWith(errDeclined), failWith(errors.New("odd")), failWith(errNoTariff),
			func(context.Context) error { panic("nil map") }, func(context.Context) error { time.Sleep(31 * time.Second); return nil },
		} {
			s.faults.Store("scan", fault)
			for i := range 3 { // from the entity's node and from the others
				_, _ = s.scan(s.App(i).ctx, s.parcels.From(s.App(i).ctx), "a", 0)
				time.Sleep(5 * time.Second)
			}
		}
		s.faults.Clear()
		ctx := s.App(0).ctx
		to := s.parcels.From(ctx)
		_, err := s.scan.CallDurable(ctx, to, "a", 0)
		succeed(s.t, err, s.scan.Tell(ctx, to, "a", 0), s.scan.SendDurable(ctx, to, "a", 0))
		time.Sleep(5 * time.Second)
		if got, want := s.charted("method"), [5]int{6, 3, 3, 6, 3}; got != want {
			s.t.Errorf("outcomes: %v, want %v", got, want)
		}
	})
}

func TestConflictsOfTransactionsAreNoErrors(t *testing.T) {
	withParcels(t, func(s *parcels) {
		var callers sync.WaitGroup
		for i := range 60 {
			callers.Go(func() {
				ctx, call := s.App(i%3).ctx, []entity.Op[int, string, int]{s.bundle, s.bundle.CallDurable}[i/30]
				if _, err := call(ctx, s.parcels.From(ctx), fmt.Sprint(i%4), fmt.Sprint((i+1)%4)); err != nil {
					s.t.Error(err)
				}
			})
		}
		callers.Wait()
		s.want(activityPath, `parcel/bundle","total":\{"outcomes":\[60,0,0,0,0\].*parcel/scan","total":\{"outcomes":\[\d+,0,0,0,0\]`, 1)
	})
}

func TestAScrapeWithoutTheTokenHasNoNamesOfSteps(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.start("p", 30, parcel{Step: "greet ann", Error: "no template"})
		guarded, err := manage.Handler(s.Node(0), manage.Options{Token: pageToken, RequireToken: true, Metrics: prometheus.Handler(s.Node(0))})
		succeed(s.t, err)
		w := httptest.NewRecorder()
		guarded.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		if text := w.Body.String(); strings.Contains(text, "greet") || !strings.Contains(text, `kind="step",name=""`) {
			s.t.Errorf("the metrics: %s", text)
		}
	})
}

func TestAQueueIsAProblemBeforeAnyCallerTimesOut(t *testing.T) {
	withParcels(t, func(s *parcels) {
		for _, takes := range []time.Duration{100 * time.Millisecond, time.Second} {
			var callers sync.WaitGroup
			for i := range 300 {
				callers.Go(func() { _, _ = s.bill(s.App(i%3).ctx, s.merchants.From(s.App(i%3).ctx), takes.String(), takes) })
			}
			time.Sleep(24 * time.Second)
			s.want(overviewPath, `"what":"overload"[^}]*"queryId":"`+takes.String(), 1)
			callers.Wait()
		}
	})
}

func TestMetricsHaveDurationsAndBoundedNames(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.start("slow", 1, parcel{Merchant: "Acme", Booking: 3 * time.Minute})
		s.traffic(200*time.Second, 4*time.Second)
		s.fixed.Store(true)
		for i := range 300 {
			s.start(fmt.Sprint("flood", i), 1, parcel{Step: fmt.Sprintf("greet %c%c", 'a'+i/26, 'a'+i%26)})
		}
		text := s.metrics()
		for _, want := range []string{
			`troupe_work_duration_seconds_sum{kind="step",name="book",type="workflow.ship"} 180`,
			`troupe_work_duration_seconds_sum{kind="run",name="",type="workflow.ship"} 180`,
			`troupe_work_duration_seconds_count{kind="task",name="",type="task.text"}`,
			`troupe_work_total{kind="route",name="POST /hooks/scans/{id}",outcome="refused",type="parcel"} 1`,
		} {
			if !strings.Contains(text, want) {
				s.t.Errorf("the metrics lack %s", want)
			}
		}
		if names := strings.Count(text, `_count{kind="step",name="greet`); names > 3*50 || s.charted("step")[0] < 301 {
			s.t.Errorf("%d names for the steps %v", names, s.charted("step"))
		}
	})
}

func TestTheChartsOutlastDeployments(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.traffic(3*time.Minute, time.Second)
		const requests = 180 + 180/2 + 180/4 + 180/41
		s.deploy("2.5.0")
		s.deploy("2.6.0")
		if got := s.charted("route"); got[0]+got[1]+got[2] != requests {
			s.t.Errorf("outcomes: %v, want %d in all", got, requests)
		}
		s.want(activityPath, `"2.4.1".*"2.5.0".*"2.6.0"`, 1)
		s.Kill(2)
		s.want(activityPath, fmt.Sprintf(`"missing":\["%s"\]`, s.Address(2)), 1)
	})
}

func TestRatesAndErrorsInChromium(t *testing.T) {
	t.Parallel()
	p, do := browseParcelsFrom(t, 62*time.Minute)
	busy := func(s *parcels, minutes int) {
		for i := range minutes {
			s.traffic(time.Minute, time.Second+time.Duration(max(i%22, 22-i%22)+i%3-11)*50*time.Millisecond)
		}
	}
	do(func(s *parcels) { busy(s, 22); s.deploy("2.5.0"); busy(s, 32) })
	p.Await(`text(".heading .badge") == "Healthy" && all(".chart").length == 3 && all(".version").some(e => e.textContent == "2.5.0")`)
	p.InBothLayouts("parcels-healthy")
	p.Click("#ranking", "Slowest")
	p.Await(`text("#ranking td a").startsWith("run delivery,step delivery/plan tour,task text")`)

	do(func(s *parcels) { s.faults.Store("authorize scan", failWith(errRotated)); busy(s, 6) })
	onScreen(p, "401", "#problems", `Route POST /hooks/scans/\{id\} refuses nearly everything\s+\d+ of[^]*the signature does not match`)
	p.Click("#ranking", "Most Failing")
	p.Await(`/^route POST .hooks[^,]*signature/.test(text("#ranking td"))`)
	if *manual != "" {
		saveForManual(p, "activity.png", chromedp.CaptureScreenshot())
	}
	p.InBothLayouts("parcels-incident")

	do(func(s *parcels) {
		s.faults.Clear()
		s.faults.Store("scan", func(context.Context) error { panic("<b>nil</b> map") })
		busy(s, 2)
	})
	p.Await(`text("#timeline").includes("is no longer refusing")`)
	p.Click("#problems", "^Method parcel/scan is failing")
	p.Await(`text("#causes").includes("panic: <b>nil</b> map") && all("#by-node tbody tr").length == 3`)
	p.InBothLayouts("parcels-method")
	p.Click("#causes", `^p\d+`)
	p.Await(`document.title.startsWith("parcel p")`)
}

func TestARequestLeadsToItsRunInChromium(t *testing.T) {
	t.Parallel()
	p, do := browseParcels(t)
	do(func(s *parcels) {
		_, err := s.claim(s.App(0).ctx, s.parcels.From(s.App(0).ctx), "p1", 0)
		succeed(s.t, err)
		time.Sleep(10 * time.Second)
	})
	p.Goto("/entity?type=parcel&id=p1")
	p.Click("#tasks", "workflow.delivery/again/p1")
	const buttons = `all(".heading button").filter(b => b.checkVisibility()).map(b => b.innerText).join() == %q`
	p.Await(buttons, "Signal,Cancel,More ▾")
	p.Click(".heading", "More")
	p.Await(buttons, "Signal,Cancel,More ▾,Wake,Terminate,Delete")
	p.InBothLayouts("parcels-menu")
	do(func(*parcels) { time.Sleep(2 * time.Minute) })
	p.Await(`text(".steps").includes("timed out") && all(".steps :is(.bad, .failed)").length == 0`)
	p.Goto("/dead-letters")
	p.Await(`text("#letters pre") == '{"signal":"signed","value":{"By":"Ann"}}'`)
}

func TestAStepOfThreeMinutesInChromium(t *testing.T) {
	t.Parallel()
	p, do := browseParcelsFrom(t, 12*time.Minute)
	do(func(s *parcels) {
		for i := range 11 {
			s.start(fmt.Sprint("slow", i), 1, parcel{Merchant: "Acme", Booking: 3 * time.Minute})
			s.traffic(time.Minute, 2*time.Second)
		}
	})
	p.Click("#ranking", "Slowest")
	p.Await(`all("#ranking tbody tr").slice(0, 2).some(row => /^step ship.book\s[^]*\s3(\.0)? ?m/.test(row.innerText))`)
	p.InBothLayouts("parcels-slowest")
	p.Click("#ranking", "step ship/book")
	onScreen(p, "slow-step", "#activity", `Latency\s+3(\.0)? ?m`)
}
