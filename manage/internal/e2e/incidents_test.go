//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const overviewPath = "/cluster/overview"

func withParcels(t *testing.T, f func(*parcels)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { f(newParcels(t)) })
}

func TestAServiceWhoseWorkFinishesStaysHealthyForAnHour(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.start("sleeping", 20, parcel{Transit: month})
		s.start("queued", 200, parcel{Merchant: "Acme", Booking: 90 * time.Second})
		for i := range 180 {
			s.start(fmt.Sprint("declined", i), 1, parcel{Step: "charge", Error: string(errDeclined)})
			time.Sleep(19 * time.Second)
			s.want(overviewPath, `"problems"|"lost"`, 0)
		}
		s.want(overviewPath, `"held":4,"waiting":\d\d`, 1)
		s.want("/failures", `^\{"groups":\[\{[^{]*"rejected":true,"runs":180,[^{]*$`, 1)
		if n := s.stepWarnings.Load(); n != 0 {
			s.t.Errorf("the declines have caused %d warnings", n)
		}
	})
}

func TestHangingAttemptsAreAProblemAndCanBeEnded(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.hangs.Store(true)
		s.start("parcel", 4, parcel{Booking: time.Second})
		s.start("waiting", 134, parcel{Booking: time.Second})
		time.Sleep(3 * time.Minute)
		s.want(overviewPath, `"what":"hanging"[^}]*book[^}]*"type":"workflow.ship","queryId":"parcel-\d+","held":134`, 1)
		s.hangs.Store(false)
		if w := s.send("Bearer "+pageToken, "DELETE", "/attempts?type=workflow.ship", ""); !strings.Contains(w.Body.String(), `ended: 4"`) {
			s.t.Error(w.Body)
		}
		time.Sleep(time.Minute)
		s.want("/workflows", `"succeeded":138`, 1)
		s.want("/workflows/ship/run?id=parcel-0", `"retried":[^}]*an operator has ended the attempt`, 1)
		s.want(overviewPath, `"problems"`, 0)
	})
}

func TestHangingTasksAreAProblemAndCanBeEnded(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.hangs.Store(true)
		for i, ctx := 0, s.App(0).ctx; i < 20; i++ {
			_, err := s.label(ctx, s.merchants.From(ctx), "a", i)
			succeed(s.t, err)
		}
		time.Sleep(3 * time.Minute)
		s.want(overviewPath, `"what":"hanging"[^}]*"type":"task.print"[^}]*"held":16.*"queryKey":"printer","waiting":16`, 1)
		s.hangs.Store(false)
		s.send("Bearer "+pageToken, "DELETE", "/attempts?type=task.print", "")
		time.Sleep(time.Minute)
		s.want("/entity/state?type=merchant&id=a", `"state":20`, 1)
		s.want(overviewPath, `"problems"`, 0)
	})
}

// A third of the callers give up, which is too few for the entity to refuse calls.
func TestAnEntityThatLosesSomeCallersIsAProblem(t *testing.T) {
	withParcels(t, func(s *parcels) {
		for _, timeout := range []time.Duration{time.Second, 2950 * time.Millisecond} { // in the mailbox, and during the method
			var callers sync.WaitGroup
			end := time.Now().Add(time.Minute)
			for i := range 30 {
				callers.Go(func() {
					time.Sleep(time.Duration(i) * time.Millisecond)
					for time.Now().Before(end) {
						ctx, cancel := context.WithTimeout(s.App(0).ctx, []time.Duration{timeout, time.Minute, time.Minute}[i%3])
						_, err := s.bill(ctx, s.merchants.From(ctx), timeout.String(), 100*time.Millisecond)
						cancel()
						if err != nil {
							time.Sleep(50 * time.Millisecond)
						}
					}
				})
			}
			time.Sleep(30 * time.Second)
			for range 25 {
				s.want(overviewPath, "callers have given up", 1)
				time.Sleep(time.Second)
			}
			callers.Wait()
		}
	})
}

func TestACrowdedEntityIsALastingProblem(t *testing.T) {
	withParcels(t, func(s *parcels) {
		for _, takes := range []time.Duration{25 * time.Millisecond, 100 * time.Millisecond, 400 * time.Millisecond, 3 * time.Second} {
			stop := s.crowd(takes)
			for range 25 {
				s.want(overviewPath, `"what":"overload"[^}]*"type":"merchant","queryId":"Acme\+Ltd"`, 1)
				time.Sleep(time.Second)
			}
			s.want("/why?type=merchant&id=Acme+Ltd", `\d+ for bill, \d+ for balance`, 1)
			stop()
			s.want(overviewPath, `"problems"`, 0)
		}
	})
}

// Callers that time out together come back together, so the entity is idle between their attempts.
func TestAnEntityThatIsCrowdedInWavesIsOneProblem(t *testing.T) {
	withParcels(t, func(s *parcels) {
		var callers sync.WaitGroup
		const waves = 6
		for i := range 300 {
			callers.Go(func() {
				for range waves {
					next := time.After(8 * time.Second)
					ctx, cancel := context.WithTimeout(s.App(i%3).ctx, 5*time.Second)
					_, _ = s.bill(ctx, s.merchants.From(ctx), "Acme Ltd", 100*time.Millisecond) // most time out
					cancel()
					<-next
				}
			})
		}
		time.Sleep(16 * time.Second)
		for range 25 {
			s.want(overviewPath, `"what":"overload"[^}]*"type":"merchant"`, 1)
			time.Sleep(time.Second)
		}
		callers.Wait()
		time.Sleep(10 * time.Second)
		s.want(overviewPath, `"problems"`, 0)
	})
}

func TestALostMemberIsShownUntilItIsReplacedOrForAnHour(t *testing.T) {
	withParcels(t, func(s *parcels) {
		after := func(d time.Duration, lost int) {
			s.t.Helper()
			time.Sleep(d)
			s.want(overviewPath, "lost member", lost)
		}
		s.Kill(2)
		after(time.Minute, 1)
		succeed(s.t, s.Restart(2))
		after(10*time.Second, 0)
		s.Kill(2)
		after(time.Minute, 1)
		succeed(s.t, s.Leave(1))
		after(57*time.Minute, 1)
		after(3*time.Minute, 0)
	})
}

func TestFailuresAreCountedAndListedWithoutReadingOtherRuns(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.fail()
		cost := func(what string, loads, lists int64, f func()) {
			s.db.loads.Store(0)
			s.db.lists.Store(0)
			f()
			s.t.Logf("%s: %d reads of runs, %d pages of markers", what, s.db.loads.Load(), s.db.lists.Load())
			if s.db.loads.Load() > loads || s.db.lists.Load() > lists {
				s.t.Errorf("want at most %d and %d", loads, lists)
			}
		}
		const groups = `"label","cause":"no template","runs":200.*"cannot greet \*","runs":8.*2001","runs":5.*3000","runs":4.*"runs":1,.*"rejected":true,"runs":600`
		cost("20 tabs", 0, 15, func() {
			for range 20 {
				s.want("/failures", groups, 1)
			}
		})
		cost("by cause", 2*200, 15, func() { s.want("/workflows/ship/runs?cause=no+template&step=label&limit=1000", `"id"`, 200) })
		cost("by error", 2*4, 15, func() { s.want("/workflows/ship/runs?error=3000", `"id"`, 4) })
		if s.stepWarnings.Load() == 0 {
			s.t.Error("the release's errors are not in the log")
		}

		s.db.old.Store(true)
		for _, loads := range []int64{818, 0} {
			time.Sleep(time.Minute) // until all are counted again
			cost("of an older release", loads, 15, func() { s.want("/failures", groups, 1) })
		}
		s.want("/workflows/ship/runs?cause=no+template&step=label&limit=1000", `"id"`, 200)
	})
}

func TestRestartsAndOperatorActionsSurviveADeployment(t *testing.T) {
	withParcels(t, func(s *parcels) {
		const run = "/workflows/ship/run?id=p-0"
		s.start("p", 1, parcel{Step: "label", Error: "no template"})
		for _, fixed := range []bool{false, true} {
			s.fixed.Store(fixed)
			s.send("Bearer "+pageToken, "PUT", run, "operation=Restart")
			time.Sleep(100 * time.Millisecond)
		}
		for i := range 3 {
			succeed(s.t, s.Leave(i), s.Restart(i))
		}
		s.want(run, `"status":"failed","step":"label","error":"no template"`, 2)
		s.want("/failures", "cause", 0)
		s.want(overviewPath, `Operator: restart a run of workflow ship \(2 times\)`, 1)
		s.send("Bearer "+pageToken, "PUT", run, "operation=Delete")
		s.start("p", 1, parcel{})
		s.want(run, "restarts", 0)
		time.Sleep(15 * time.Second)
		s.want("/actions", `"from":"192.0.2.1"`, 2)
		s.want(overviewPath, "Operator:", 2)
	})
}

func TestTheReadTokenChangesNothingAndBasicCredentialsAreIgnored(t *testing.T) {
	withParcels(t, func(s *parcels) {
		const run = "/workflows/ship/run?id=p-0"
		s.start("p", 1, parcel{Merchant: "secret", Transit: month})
		for _, request := range []string{"PUT " + run, "DELETE /entity?type=merchant&id=a", "POST /call?type=merchant&id=a&method=bill", "PUT /cluster", "DELETE /attempts"} {
			method, path, _ := strings.Cut(request, " ")
			if w := s.send("Bearer "+readToken, method, path, "operation=Delete"); w.Code != http.StatusForbidden {
				s.t.Errorf("%s with the read token: %d", request, w.Code)
			}
		}
		s.want(run, "secret", 1)
		for path, want := range map[string]int{
			run: 200, "/workflows/ship/items?id=p-0": 200, "/dead-letters": 200, "/dead-letters/groups": 200, "/dead-letters/1": 404, "/access": 200,
			"/tasks?name=none": 400, "/entities?type=merchant": 401, "/actions": 401,
		} {
			if w := s.send("Basic "+pageToken, "GET", path, ""); w.Code != want || strings.Contains(w.Body.String(), "secret") {
				s.t.Errorf("%s with Basic credentials: %d %s", path, w.Code, w.Body)
			}
		}
	})
}

// onScreen waits until an element matches a regular expression and needs no scrolling.
func onScreen(p *page, name, selector, pattern string) {
	p.Await(`new RegExp(%[2]q).test(text(%[1]q)) && all(%[1]q)[0].getBoundingClientRect().bottom < innerHeight`, selector, pattern)
	p.Screenshot("parcels-" + name)
}

func TestStuckWorkInChromium(t *testing.T) {
	t.Parallel()
	p, do := browseParcels(t)
	do(func(s *parcels) {
		s.hangs.Store(true)
		s.start("acme", 204, parcel{Merchant: "Acme & Co", Booking: time.Second})
		s.start("bolt", 4, parcel{Merchant: "Bolt", Booking: time.Second})
		time.Sleep(3 * time.Minute)
		s.hangs.Store(false)
	})
	onScreen(p, "hanging", "#problems", `attempt 1 of "book" for workflow.ship/acme-[^]*holds up 204`)
	p.Click("#sections", "Work")
	onScreen(p, "keys", "#keys", `Acme & Co\s+carrier\s+200\s+Pause\s+Bolt\s+carrier\s+4`)
	p.Click("#keys", "Pause")
	p.Confirm("Pause", `paused key "Acme & Co"`)
	do(func(*parcels) { time.Sleep(5 * time.Second) })
	p.Click("#keys", "Resume")
	p.Confirm("Resume", "resumed")
	p.Click("#sections", "Overview")
	p.Await(`text("#problems").includes("choose Resume") && !text("#problems").includes("troupe ")`)
	p.InBothLayouts("parcels-problems")
	p.Click("#problems", "End attempts")
	p.Confirm("End attempts", "ended: 4")
	do(func(*parcels) { time.Sleep(90 * time.Second) })
	p.Await(`text(".heading .badge") == "Healthy"`)

	var stop func()
	do(func(s *parcels) { stop = s.crowd(25 * time.Millisecond) })
	defer do(func(*parcels) { stop() })
	p.Await(`text("#hot").includes("Acme Ltd") && !text("#hot").includes("limit.")`)
	p.Click("#problems", "Acme Ltd")
	p.Await(`text("h1") == "Acme Ltd"`)
	onScreen(p, "crowded", "#why", `more calls[^]*\d+ for bill, \d+ for balance`)

	do(func(s *parcels) { stop(); s.Partition(2); time.Sleep(time.Minute) })
	p.Click("#sections", "Overview")
	p.Await(`text(".tiles").includes("2 of 3") && text("#timeline").split("moved from").length == 2`)
	onScreen(p, "lost", "#problems", "was removed")
	p.Click("#problems", "was removed")
	p.Await(`text("#lost") && text("#nodes").includes("Version 2.4.1") && !text("#nodes").includes(" 0 shards")`)
	p.Screenshot("parcels-cluster")
}

func TestFailuresAndSupportInChromium(t *testing.T) {
	t.Parallel()
	p, do := browseParcels(t)
	do(func(s *parcels) {
		ctx := s.App(0).ctx
		_, err := s.bill(ctx, s.merchants.From(ctx), "4711 GmbH", 0)
		succeed(s.t, err, s.order.From(ctx).Start(ctx, "4711", parcel{Step: "charge", Error: string(errDeclined)}))
		time.Sleep(15 * time.Second)
	})
	p.Await(`text("#failures").includes("declined") && text(".heading .badge") == "Healthy"`)
	do((*parcels).fail)
	onScreen(p, "failures", "#failures", `no template\s+ship\s+label\s+200[^]*greet \*\s+ship\s+notify\s+8[^]*2001[^]*3000`)
	p.Click("#failures", "3000")
	p.Await(`all("#runs tbody tr").length == 4 && /\d:\d\d [A-Z]{3}/.test(text("#runs time"))`)

	p.TabTo("^outage-2", "")
	do(func(s *parcels) {
		s.start("later", 1, parcel{Step: "charge", Error: "the bank answered with code 3000"})
	})
	p.Await(`all("#runs tbody tr").length == 5 && document.activeElement.innerText == "outage-2"`)

	p.Enter("#id", "4711")
	p.Await(`text("#found a") == "4711 GmbH,4711,4711-parcel"`)
	p.InBothLayouts("parcels-search")
	p.Click("#found", "parcel")
	p.Click(".heading", "Restart")
	p.Confirm("Restart", "is restarted")
	onScreen(p, "restarts", "#restarts", "card declined")
	p.Click(".facts", "workflow.order/4711")
	p.Await(`text("h1") == "4711"`)
}
