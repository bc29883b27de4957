//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestWorkflowsInDashboardInChromium(t *testing.T) {
	t.Parallel()
	var fixed atomic.Bool
	p, s := browsertest.Open(t), newShops(t, 1, &fixed).App(0)
	server := httptest.NewServer(s)
	defer server.Close()
	defer p.Offline.Store(true)
	for id, input := range map[string]plan{markup: {"checkout", "secret input", bigInt}, "broken": {Do: "stall"}, "import": {Do: "many", N: 3000}} {
		succeed(t, s.orders.Start(t.Context(), id, input))
	}
	succeed(t, approved.Send(t.Context(), s.orders, markup, "secret signal"), unread.Send(t.Context(), s.orders, markup, "queued"))
	for i := range 27 {
		succeed(t, s.orders.Start(t.Context(), fmt.Sprint("order-", i), plan{Do: "fail"}))
	}
	fillLedger(t, s, markup)
	_, err := s.orders.Result(t.Context(), "import")
	succeed(t, err)

	p.Do(chromedp.Navigate(server.URL + "/ui/#/runs?workflow=order"))
	p.Click(".tabs", `^Failed\s+27`)
	p.Await(`all("#runs tbody .failed").length == 25 && location.hash.includes("failed")`)
	p.Click("#runs", "Next")
	p.Await(`all("#runs tbody tr").length == 2 && text("#runs").includes("First page")`)

	checkTimeline(p)
	checkLongRun(p)

	p.Click("#sections", "Overview")
	p.Click("#problems", "1 stalled run")
	p.Click("#runs", "broken")
	p.Await(`text(".failure").includes(%q) && text(".steps").includes("prepare")`, "no price for "+markup)
	p.InBothLayouts("stalled")
	fixed.Store(true)
	p.Click(".heading", "^Retry")
	p.Confirm("^Retry", "executed again")
	p.Await(`text(".heading .badge") == "succeeded"`)

	checkEntityPage(p)
}

func TestControlOfRunsInChromium(t *testing.T) {
	t.Parallel()
	p, s := browsertest.Open(t), newShops(t, 1, new(atomic.Bool)).App(0)
	server := httptest.NewServer(s)
	defer server.Close()
	defer p.Offline.Store(true)
	const odd = "a/b %2F#é&id=+;\xff"
	succeed(t, s.orders.Start(t.Context(), odd, plan{Do: "parent"}), unread.Send(t.Context(), s.orders, odd, ""))
	succeed(t, s.orders.Start(t.Context(), "flaky", plan{Do: "flaky"}))
	for i := range 15 {
		succeed(t, s.orders.Start(t.Context(), fmt.Sprint([]string{"acme/", "other/"}[i/12], i), plan{Do: "fail"}))
	}
	p.Do(chromedp.Navigate(server.URL + "/ui/#/runs?workflow=order"))
	p.Click(".tabs", `^Failing\s+1`)
	p.Await(`text("#runs td:first-child") == "flaky" && /Running\s*Waiting\s*1\s*Failing\s*1\s*Stalled\s*Succeeded\s*Failed\s*15/.test(text(".tabs"))`)
	checkURLs(p)
	checkOperations(p)
	checkBulk(p)

	p.Goto("/run?workflow=order&id=flaky")
	p.Click(".heading", "^Retry now")
	p.Confirm("^Retry now", "being retried")
	p.Offline.Store(true) // the console reports the 404 of the deleted run
	chooseAction(p, "^Delete")
	p.Confirm("^Delete", "is deleted")
	p.Await(`text("main").includes("no such run")`)
}

func checkURLs(p *page) {
	const parent = `document.title.startsWith("order a/b %%2F#é&id=+;") && text(".heading .badge") == "waiting"`
	const child = `document.title.startsWith("shipping a/b") && text(".steps").includes("transit")`
	p.Click(".tabs", "^Waiting")
	p.Click("#runs", "a/b")
	p.Await(parent)
	p.Do(chromedp.Reload())
	p.Click(".steps", "workflow.shipping/")
	p.Await(child)
	p.Do(chromedp.Reload())
	p.Await(child)
	p.Click("main", "^Why")
	p.Await(`text("#why").includes("transit")`)
	p.Do(chromedp.Reload())
	p.Await(`text("#why").includes("transit") && !history.back()`)
	p.Await(child + ` && !history.back()`)
	p.Await(parent + ` && !history.forward()`)
	p.Await(child + ` && !history.back()`)
	p.Await(parent)
}

func checkOperations(p *page) {
	p.Unlock(pageToken)
	p.Await(`["Deadline", "once", "Signals not taken (1)", "shipping the parcel"].every(s => text("main").includes(s))`)
	chooseAction(p, "^Signal")
	p.Fill("[name=signal]", unread.Name())
	p.Fill("[name=value]", `"from an operator"`)
	p.Confirm("^Signal", "is stored")
	p.Await(`text("#signals").includes("from an operator")`)
	p.InBothLayouts("parent")
	chooseAction(p, "^Wake")
	p.Confirm("^Wake", "executed once")

	chooseAction(p, "^Terminate")
	p.Fill("[name=reason]", markup)
	p.Confirm("^Terminate", "is terminated")
	p.Await(`text(".failure").includes(%q) && text("main").includes("Signals not taken (2)")`, markup)

	chooseAction(p, "^Restart")
	p.Fill("[name=start]", "step")
	p.Fill("[name=step]", "pack")
	p.Offline.Store(true) // the console reports the refusal
	p.Click("#dialog", "Preview")
	p.Await(`text("#outcome").includes("a step may be under way")`)
	p.Fill("[name=start]", "failed")
	p.Click("#dialog", "Preview")
	p.Await(`text("#outcome").includes("goes on where it was terminated") && text(".heading .badge") == "terminated"`)
	p.Offline.Store(false)
	p.Confirm("^Restart", "is restarted")
	p.Await(`!["", "terminated"].includes(text(".heading .badge"))`)
}

func checkBulk(p *page) {
	p.Goto("/runs?workflow=order&status=failed")
	p.Enter("[name=prefix]", "other/")
	p.Await(`all("#runs tbody tr").length == 3`)
	p.Click("#runs", "^Restart") // they fail again
	p.Confirm("^Restart 3 runs", "3 of 3 done, 0 failed")

	p.Goto("/runs?workflow=order&prefix=acme/&until=2001-01-01T00:00:00Z")
	p.Await(`text("#runs").includes("No run matches") && all("[name=to]")[0].value != ""`)
	p.Click("#runs", "^Delete")
	p.Await(`text("#outcome").startsWith("0 runs match") && text("#confirm") == "Preview"`)
	p.Click("#dialog", "Close")
	p.Fill("[name=period]", "1h")
	p.Click("main", "Apply")
	p.Click("#runs", "^Delete")
	p.Confirm("^Delete 12 runs", "12 of 12 done, 0 failed")
	p.Goto("/runs?workflow=order&status=failed")
	p.Await(`text("#runs td:first-child").split(",").sort().join() == "other/12,other/13,other/14"`)
}

func checkTimeline(p *page) {
	p.Click(".tabs", "^Waiting")
	p.Click("#runs td:first-child", "img")
	p.Await(`all("main .steps li:not(.ruler)").length == 7 && text("main .steps").includes("30 d left") && !text("main").includes("secret")`)
	// The three branches overlap, and keep their widths beside a sleep of a month.
	p.Await(`(b => b[2].width > 10 && b.every(r => r.left < Math.min(...b.map(r => r.right))))(all("main rect.succeeded").slice(1, 4).map(e => e.getBoundingClientRect()))`)
	p.Await(`all("main rect.failed").length == 2 && all("main rect.future").length == 1 && text("main .error").includes(%q)`, "2 failed attempts: 503 from the bank "+markup+`\u001b`)
	p.InBothLayouts("run")
	p.Offline.Store(true) // the console reports the 401
	p.Click(".notice", "Unlock")
	p.Enter("#login-token", "not-the-token")
	p.Await(`text("#login").includes("did not accept")`)
	p.Enter("#login-token", pageToken)
	p.Await(`text("main").includes("secret input") && text("main").includes("%d") && !all("#login")[0].checkVisibility()`, bigInt)
	p.Offline.Store(false)
	p.Click("main", "^charge")
	p.Click("main", "^approval")
	p.Await(`["Attempt 1 failed", "Attempt 2 failed", "secret result", "secret signal"].every(s => text("main .details").includes(s)) && all("img").length == 1`)
	p.InBothLayouts("payloads")
}

func checkLongRun(p *page) {
	p.Goto("/runs?workflow=order&status=succeeded")
	p.Click("#runs", "import")
	p.Click("main", "Last")
	p.Await(`text("main").includes("Steps 2,961 to 3,000 of 3,000") && text("main .steps").includes("item 2999")`)
	p.InBothLayouts("long")
	p.Click("main", "Only the 1 ")
	p.Await(`text("main .steps .name button") == "item 77"`)
}

func checkEntityPage(p *page) {
	p.Find("ledger", markup)
	p.Await(`text("#state").includes(%q) && all("main tbody").map(list => list.children.length).join() == "20,20,20"`, strconv.Itoa(bigInt))
	p.Await(`all("img").length == 1 && text("main").includes("\\u202e") && !/[\u001b\u202e]/.test(document.body.outerHTML)`)
	p.InBothLayouts("entity")
	p.Find("ledger", "never used")
	p.Await(`text("main").includes("Nothing is stored or active under this ID") && text("#state").includes("No state is stored")`)
}

func TestUndeclaredWorkflowInChromium(t *testing.T) {
	t.Parallel()
	var removed atomic.Bool
	db := store.NewMemory()
	old := workflow.New("checkout", func(w workflow.Ctx, _ int) (int, error) { return 0, workflow.Sleep(w, "rest", month) })
	c := troupetest.New(t, 1, func(n *troupe.Node) (http.Handler, error) {
		if !removed.Load() {
			runs, err := old.Join(n)
			succeed(t, err, runs.Start(t.Context(), markup, 0))
		}
		return manage.Handler(n, manage.Options{Token: pageToken, OpenReads: true})
	}, func(_ int, c *troupe.Config) { c.Store = db })
	removed.Store(true)
	succeed(t, c.Restart(0))
	p, server := browsertest.Open(t), httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/ui/"))
	p.Click("#problems", "no member declares workflow")
	p.Await(`text(".notice").includes("No member declares this workflow")`)
	p.Await(`text("#runs td a") == %q`, markup)
	p.InBothLayouts("undeclared")
}

func TestFailedItemsAndADivergenceInChromium(t *testing.T) {
	t.Parallel()
	var mended atomic.Bool
	p := browsertest.Open(t)
	rows := workflow.New("import", func(w workflow.Ctx, _ int) (int, error) {
		return workflow.Sweep(w, "rows", func(_ context.Context, after int) iter.Seq2[int, error] {
			return func(yield func(int, error) bool) {
				for row := after + 1; row <= 30 && yield(row, nil); row++ {
				}
			}
		}, 4, func(_ context.Context, row int) error {
			if row%10 == 0 && !mended.Load() {
				return entity.Error("unknown currency")
			}
			return nil
		})
	})
	fickle := workflow.New("fickle", func(w workflow.Ctx, _ int) (int, error) {
		n, err := workflow.Step(w, fmt.Sprint("mended ", mended.Load()), func(context.Context) (int, error) { return 0, nil })
		if !mended.Load() {
			panic("a bug")
		}
		return n, err
	})
	c := troupetest.New(t, 1, func(n *troupe.Node) (http.Handler, error) {
		ctx, err := entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, rows, fickle)
		succeed(t, err, rows.From(ctx).Start(ctx, "a", 0), fickle.From(ctx).Start(ctx, "b", 0))
		return manage.Handler(n, manage.Options{Token: pageToken, OpenReads: true})
	}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/ui/#/run?workflow=import&id=a"))
	p.Unlock(pageToken)
	p.Await(`all("rect.failed").length == 1 && text(".steps").includes("3 of 30 items have failed") && text("#sweep-rows pre") == "10,20,30"`)
	p.InBothLayouts("sweep")
	mended.Store(true)
	p.Click("#sweep-rows header", "Retry")
	p.Confirm("Retry", "retried: 3")
	p.Await(`text(".heading .badge") == "succeeded" && all("rect.failed").length == 0`)

	p.Goto("/run?workflow=fickle&id=b")
	p.Click(".heading", "^Retry")
	p.Confirm("^Retry", "executed again")
	p.Await(`text("#divergence").includes("mended false")`)
	p.Screenshot("divergence")
	p.Click("#divergence", "Show all stalled runs")
	p.Click("#runs", "^Skip")
	p.Await(`/1 can go on.*not reached.*mended false/s.test(text("#outcome"))`)
	p.InBothLayouts("diverged-bulk")
	p.Click("#dialog", "Close")
	p.Goto("/run?workflow=fickle&id=b")
	p.Click("#divergence", "Skip")
	p.Await(`/to accept: 1.*not reached.*mended false/s.test(text("#outcome"))`)
	p.Confirm("Skip", "goes on")
	p.Await(`text(".heading .badge") == "succeeded"`)
}

func TestOnlyWhatWasPreviewedIsConfirmedInChromium(t *testing.T) {
	t.Parallel()
	p, s := browsertest.Open(t), newShops(t, 1, new(atomic.Bool)).App(0)
	server := httptest.NewServer(s)
	defer server.Close()
	p.Offline.Store(true) // the console reports the refusals
	for _, id := range []string{"a", "b"} {
		succeed(t, s.orders.Start(t.Context(), id, plan{Do: "fail"}))
		_, _ = s.orders.Result(t.Context(), id)
	}
	colleagueRestarts := func() {
		_, err := s.orders.Restart(t.Context(), "a")
		succeed(t, err)
		_, _ = s.orders.Result(t.Context(), "a") // it fails again
	}
	p.Do(chromedp.Navigate(server.URL + "/ui/#/runs?workflow=order&status=failed"))
	p.Unlock(pageToken)
	p.Click("#runs", "^Restart")
	p.Fill("[name=start]", "beginning")
	p.Do(chromedp.Focus(chromedp.CSS("#confirm")))
	p.HoldEnter(false)
	const offered = `text("#confirm") == "Restart 2 runs" && !all("#confirm")[0].ariaDisabled && text("#outcome").includes("Nothing has been changed")`
	p.Await(offered)
	p.HoldEnter(true)
	p.Await(offered)
	p.Do(chromedp.DoubleClick(chromedp.CSS("#confirm"))) // sends only the second click
	p.Await(offered)
	colleagueRestarts()
	p.HoldEnter(false)
	p.Await(`/1 of 2 done.*1 run was left alone/s.test(text("#outcome"))`)
	p.Click("#dialog footer", "Close")

	p.Goto("/run?workflow=order&id=a")
	for _, operation := range []string{"Restart", "Delete"} {
		chooseAction(p, "^"+operation)
		p.Await(`text("#confirm") == %q`, operation)
		colleagueRestarts()
		p.Click("#dialog footer", operation)
		p.Await(`text("#outcome").includes("has changed")`)
		p.Click("#dialog footer", "Close")
	}
}

// chooseAction clicks an action of a run, which may be in its menu.
func chooseAction(p *page, label string) {
	p.Click(".heading", "^More")
	p.Click(".heading", label)
}
