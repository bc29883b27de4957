//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A storefront is one node whose workflow "order" a test can change, with its dashboard in a browser.
type storefront struct {
	*browsertest.Page
	t       *testing.T
	cluster *troupetest.Cluster[http.Handler]

	isRenamed, isMended atomic.Bool
	orders              atomic.Pointer[workflow.Runs[int, int]]

	mu      sync.Mutex
	effects []string
}

// openStorefront starts the node. join may add further types to it.
func openStorefront(t *testing.T, order func(*storefront, workflow.Ctx) error, join func(*storefront, *troupe.Node) error) *storefront {
	t.Parallel()
	s, db := &storefront{Page: browsertest.Open(t), t: t}, store.NewMemory()
	var handler atomic.Pointer[http.Handler]
	s.cluster = troupetest.New(t, 1, func(n *troupe.Node) (http.Handler, error) {
		runs, err := workflow.New("order", func(w workflow.Ctx, _ int) (int, error) { return 0, order(s, w) }).Join(n, entity.Sharding{Shards: 2})
		s.orders.Store(runs)
		if join != nil {
			err = errors.Join(err, join(s, n))
		}
		h, refusal := manage.Handler(n, manage.Options{Token: pageToken, OpenReads: true, AllowRepairs: true})
		handler.Store(&h)
		return h, errors.Join(err, refusal)
	}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*handler.Load()).ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	s.Offline.Store(true) // the console reports the refusals and the restarts
	s.Do(chromedp.Navigate(server.URL + "/ui/"))
	s.Unlock(pageToken)
	return s
}

// step has its name as its effect.
func (s *storefront) step(w workflow.Ctx, name string, failure func() error) error {
	_, err := workflow.Step(w, name, func(context.Context) (int, error) {
		if failure != nil && !s.isMended.Load() {
			return 0, failure()
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.effects = append(s.effects, name)
		return 0, nil
	})
	return err
}

// paired is a step whose undo has the effect "undo NAME".
func (s *storefront) paired(w workflow.Ctx, name string) error {
	w.Undo(name, func(w workflow.Ctx) error { return s.step(w, "undo "+name, nil) })
	return s.step(w, name, nil)
}

func (s *storefront) wantEffects(want string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Join(s.effects, ", "); got != want {
		s.t.Errorf("the effects are %q, want %q", got, want)
	}
}

// start returns once the run has a status, as its page shows it.
func (s *storefront) start(id, status string) {
	s.t.Helper()
	s.Check(s.orders.Load().Start(s.t.Context(), id, 0))
	s.Goto("/run?workflow=order&id=" + id)
	s.awaitStatus(status)
}

func (s *storefront) awaitStatus(status string) {
	s.t.Helper()
	s.Await(`text(".heading .badge") == %q`, status)
}

// await returns once a run has a status.
func (s *storefront) await(id string, status workflow.Status) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for u, err := range s.orders.Load().Watch(ctx, id, 0) {
		s.Check(err)
		if u.Value.Status == status {
			return
		}
	}
	s.t.Fatalf("run %s has not become %s", id, status)
}

func (s *storefront) deploy() {
	s.t.Helper()
	s.Check(s.cluster.Leave(0))
	s.isRenamed.Store(true)
	s.Check(s.cluster.Restart(0))
}

// chargeAndWait calls its step "pay" after a deployment.
func chargeAndWait(s *storefront, w workflow.Ctx) error {
	if w.ID() == "broken" {
		panic("no price")
	}
	name := "charge"
	if s.isRenamed.Load() {
		name = "pay"
	}
	if err := s.paired(w, name); err != nil {
		return err
	}
	return workflow.Sleep(w, "packing", time.Hour)
}

func noCarrier() error { return errors.New("no carrier") }

func TestATerminatedOrderIsUndoneAndNotShippedInChromium(t *testing.T) {
	s := openStorefront(t, func(s *storefront, w workflow.Ctx) error {
		return errors.Join(s.paired(w, "charge"), s.step(w, "ship", noCarrier))
	}, nil)
	s.start("fraud", "failing")
	s.Check(s.orders.Load().Terminate(t.Context(), "fraud", "fraud"))
	s.isMended.Store(true)
	s.Await(`text("#owed").includes("the run goes on where it was terminated")`)
	s.InBothLayouts("terminated")
	s.Click(".heading", "^Restart( run|$)")
	s.Await(`text("#outcome").includes("finishes the steps that had begun, and executes the later ones")`)
	s.Screenshot("terminated-restart")
	s.Click("#dialog footer", "Close")
	s.Click(".heading", "^Restart as cancelled")
	s.Await(`text("#outcome").includes("no further step")`)
	s.Screenshot("terminated-as-cancelled")
	s.Confirm("^Restart as cancelled", "restarted")
	s.awaitStatus("cancelled")
	s.wantEffects("charge, undo charge")
}

func TestASkipShowsWhatACancelledRunDoesAndLosesInChromium(t *testing.T) {
	s := openStorefront(t, chargeAndWait, nil)
	s.start("a", "waiting")
	s.deploy()
	s.Check(s.orders.Load().Cancel(t.Context(), "a"))
	s.Click("#divergence", "Skip")
	s.Await(`/cancelled, but it WILL execute the new steps.*charge/s.test(text("#outcome"))`)
	s.Screenshot("skip-cancelled")
	s.Confirm("Skip", "goes on")
	s.Await(`text("#divergence").includes("no longer registered")`)
	s.Click("#divergence", "Skip")
	s.Confirm("Skip", "goes on")
	s.awaitStatus("cancelled")
	s.Await(`/^Undo: skipped.* [0-9a-f]{32},Undo: done$/.test(text(".steps .undo")) && /Undo,charge,[0-9a-f]{32}/.test(text("#skipped td"))`)
	s.InBothLayouts("skipped-undo")
}

func TestTheOverviewHasNoVerdictBeforeItsFirstCheckInChromium(t *testing.T) {
	s := openStorefront(t, chargeAndWait, nil)
	s.start("broken", "stalled")
	s.Goto("/overview")
	s.Await(`text("#problems").includes("1 stalled run")`)
	s.deploy()
	const record = `(window.verdicts ??= new Set()).add(text(".heading .badge"))`
	// The page still shows the old node's problem until its next update.
	s.Await(record + ` && (!text("#problems").includes("stalled") || Date.now() - (window.since ??= Date.now()) > 3000)`)
	s.Screenshot("checking")
	s.Await(record + ` && text("#problems").includes("1 stalled run")`)
	s.Await(`!verdicts.has("Healthy")`)
	s.Check(s.orders.Load().Delete(t.Context(), "broken"))
	s.awaitStatus("Healthy")
}

func TestTheOverviewHasAStalledRunOrAnOpenCheckAtEveryMomentAfterAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		broken := workflow.New("order", func(workflow.Ctx, int) (int, error) { panic("no price") })
		c := troupetest.New(t, 1, func(n *troupe.Node) (http.Handler, error) {
			runs, err := broken.Join(n, entity.Sharding{Shards: 2})
			succeed(t, err, runs.Start(t.Context(), "a", 0))
			return manage.Handler(n, manage.Options{})
		}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
		time.Sleep(time.Minute)
		succeed(t, c.Leave(0), c.Restart(0))
		var isOpen bool
		for range 60 {
			w := httptest.NewRecorder()
			c.App(0).ServeHTTP(w, httptest.NewRequest(http.MethodGet, overviewPath, nil))
			isOpen = strings.Contains(w.Body.String(), `"unchecked"`)
			if !isOpen && !strings.Contains(w.Body.String(), "1 stalled run") {
				t.Fatalf("the overview has neither an open check nor the stalled run: %s", w.Body)
			}
			time.Sleep(250 * time.Millisecond)
		}
		if isOpen {
			t.Error("a check is still open after 15 s")
		}
	})
}

func TestAnInputIsShownAsItWasSentInChromium(t *testing.T) {
	type before struct {
		Item  string
		Count int
	}
	type after struct {
		Item   string
		Count  int
		Coupon int
	}
	s := openStorefront(t, chargeAndWait, func(s *storefront, n *troupe.Node) error {
		if s.isRenamed.Load() {
			_, err := workflow.New("quote", func(workflow.Ctx, after) (int, error) { return 0, nil }, workflow.Version(1)).Join(n, entity.Sharding{Shards: 2})
			return err
		}
		runs, err := workflow.New("quote", func(workflow.Ctx, before) (int, error) { return 0, nil }).Join(n, entity.Sharding{Shards: 2})
		return errors.Join(err, runs.Start(t.Context(), "a", before{Item: "lamp"}))
	})
	s.Goto("/run?workflow=quote&id=a")
	s.Await(`text(".heading .badge") == "succeeded" && text("#input pre").includes("Count")`)
	s.deploy()
	s.Goto("/overview")
	s.Await(`text("h1") == "Overview"`)
	s.Goto("/run?workflow=quote&id=a")
	s.Await(`text("#input pre").replace(/\s/g, "") == '{"Item":"lamp"}' && text("#input").includes("zero values are not shown")`)
	s.Screenshot("input")
}

func TestEachCauseOfStalledRunsHasItsActionInChromium(t *testing.T) {
	s := openStorefront(t, chargeAndWait, nil)
	s.start("broken", "stalled")
	for i := range 10 {
		s.Check(s.orders.Load().Start(t.Context(), fmt.Sprint("order-", i), 0))
	}
	for i := range 10 {
		s.await(fmt.Sprint("order-", i), workflow.Waiting)
	}
	s.deploy()
	for i := range 10 {
		s.Check(s.orders.Load().Wake(t.Context(), fmt.Sprint("order-", i)))
	}
	s.Goto("/overview")
	s.Await(`/1 stalled run.*no price.*choose Retry(?!, or).*10 stalled runs.*diverged.*choose Skip/s.test(text("#problems"))`)
	s.InBothLayouts("stall-causes")

	s.Click("#problems", "10 stalled runs")
	s.Click("#runs", "^Skip")
	s.Await(`text("#outcome").includes("10 runs match") && text("#confirm") == "Skip 10 runs"`)
	s.Check(s.orders.Load().Terminate(t.Context(), "order-3", "a colleague"))
	s.Click("#dialog footer", "^Skip 10 runs")
	s.Await(`/9 of 10 done.*1 run was left alone/s.test(text("#outcome")) && !text("#outcome").includes("skipped")`)
	s.Screenshot("left-alone")
}

func TestATerminatedParentShowsWhatItsChildOwesInChromium(t *testing.T) {
	var payment atomic.Pointer[workflow.Workflow[int, int]]
	s := openStorefront(t, func(s *storefront, w workflow.Ctx) error {
		_, err := workflow.Child(w, "payment", payment.Load(), "payment-1", 0)
		return err
	}, func(s *storefront, n *troupe.Node) error {
		payment.Store(workflow.New("payment", func(w workflow.Ctx, _ int) (int, error) { return 0, chargeAndWait(s, w) }))
		_, err := payment.Load().Join(n, entity.Sharding{Shards: 2})
		return err
	})
	s.start("a", "waiting")
	s.Check(s.orders.Load().Terminate(t.Context(), "a", ""))
	s.Await(`/Undo,charge,[0-9a-f]{32},workflow.payment\/payment-1/.test(text("#owed td"))`)
	s.InBothLayouts("owed-by-child")
	s.Click("#owed", "payment-1")
	s.Await(`text(".steps .undo") == "Undo: owed, but the run was terminated"`)
}

func TestARestartTriesTheFailedUndoOfATerminatedRunInChromium(t *testing.T) {
	s := openStorefront(t, func(s *storefront, w workflow.Ctx) error {
		w.Undo("charge", func(w workflow.Ctx) error {
			return s.step(w, "refund", func() error { return entity.Error("account closed") })
		})
		return errors.Join(s.step(w, "charge", nil), entity.Error("sold out"))
	}, nil)
	s.start("a", "stalled")
	s.Check(s.orders.Load().Terminate(t.Context(), "a", ""))
	s.isMended.Store(true)
	s.awaitStatus("terminated")
	s.Click(".heading", "^Restart( run|$)")
	s.Confirm("^Restart", "restarted")
	s.awaitStatus("failed")
	s.wantEffects("charge, refund")
	s.Screenshot("undo-tried")
}

func TestOnlyADurableTypeOffersRepairsInChromium(t *testing.T) {
	s := openStorefront(t, chargeAndWait, func(_ *storefront, n *troupe.Node) error {
		_, err := entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, entity.Stored[int]("account"), entity.InMemory[int]("session"))
		return err
	})
	const offersRepairs = `/Repair|Erase/.test(text(".heading"))`
	s.Goto("/entity?type=account&id=ann")
	s.Await(offersRepairs)
	s.Goto("/entity?type=acount&id=bob")
	s.Await(`text("#page").includes("no such type") && !` + offersRepairs)
	s.InBothLayouts("unknown-type")
	s.Goto("/entity?type=session&id=eve")
	s.Await(`text("h1") == "eve" && text("#why") != "" && !` + offersRepairs)
	s.Goto("/entities?type=acount")
	s.Await(`text("#page").includes("no such type")`)
	s.Goto("/runs?workflow=ordr&status=failed")
	s.Await(`text("#runs .bad") != "" && !text("#runs").includes("Delete")`)
}
