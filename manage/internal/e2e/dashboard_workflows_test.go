package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// click waits for an enabled button or a link with a label that matches a regular expression, and clicks it.
func (p *page) click(within, label string) {
	p.t.Helper()
	p.await(`all(%q).filter(b => !b.disabled && b.checkVisibility() && new RegExp(%q).test(b.innerText)).slice(0, 1).map(b => b.click()).length`, within+" :is(button, a)", label)
}

func (p *page) enter(selector, text string) {
	p.t.Helper()
	p.await(`all(%q)[0].checkVisibility()`, selector)
	p.do(chromedp.Focus(chromedp.CSS(selector)), chromedp.SetValue(chromedp.CSS(selector), text), chromedp.KeyEvent("\r"))
}

func TestWorkflowsInDashboardInChromium(t *testing.T) {
	t.Parallel()
	var fixed atomic.Bool
	p, s := openBrowser(t), newShops(t, 1, &fixed).App(0)
	server := httptest.NewServer(s)
	defer server.Close()
	defer p.offline.Store(true)
	for id, input := range map[string]plan{markup: {"checkout", "secret input", bigInt}, "broken": {Do: "stall"}, "import": {Do: "many", N: 3000}} {
		succeed(t, s.orders.Start(t.Context(), id, input))
	}
	succeed(t, approved.Send(t.Context(), s.orders, markup, "secret signal"), unread.Send(t.Context(), s.orders, markup, "queued"))
	for i := range 12 {
		succeed(t, s.orders.Start(t.Context(), fmt.Sprint("order-", i), plan{Do: "fail"}))
	}
	fillLedger(t, s, markup)
	_, err := s.orders.Result(t.Context(), "import")
	succeed(t, err)

	p.do(chromedp.Navigate(server.URL + "/ui/"))
	p.click("#runs", "^12 failed")
	p.await(`all("#runs tbody tr").length == 10`)
	p.click("#runs", "Next")
	p.await(`all("#runs tbody tr").length == 2 && text("#runs").includes("Page 2")`)
	checkTimeline(p)
	checkLongRun(p)

	p.click("#runs", "^1 stalled")
	p.click("#runs", "broken")
	p.await(`text("#run .failure").includes(%q) && text("#run .steps").includes("prepare")`, "no price for "+markup)
	p.inBothLayouts("stalled")
	fixed.Store(true)
	p.click("#run", "^Retry")
	p.click("#change", "^Retry")
	p.await(`text("#change-outcome").includes("executed again")`)
	p.click("#change", "Close")
	p.await(`text("#run .badge") == "succeeded"`)
	p.click("#run", "Close")
	checkEntityPage(p)
}

// fill sets a field as typing would.
func (p *page) fill(selector, value string) {
	p.t.Helper()
	p.await(`all(%q).filter(e => e.checkVisibility() && !e.disabled).map(e => { e.value = %q; e.dispatchEvent(new Event("input", {bubbles: true})) }).length`, selector, value)
}

func TestControlOfRunsInChromium(t *testing.T) {
	t.Parallel()
	p, s := openBrowser(t), newShops(t, 1, new(atomic.Bool)).App(0)
	server := httptest.NewServer(s)
	defer server.Close()
	defer p.offline.Store(true)
	const odd = "a/b %2F#é&id=+;\xff"
	succeed(t, s.orders.Start(t.Context(), odd, plan{Do: "parent"}), unread.Send(t.Context(), s.orders, odd, ""))
	succeed(t, s.orders.Start(t.Context(), "flaky", plan{Do: "flaky"}))
	for i := range 15 {
		succeed(t, s.orders.Start(t.Context(), fmt.Sprint([]string{"acme/", "other/"}[i/12], i), plan{Do: "fail"}))
	}
	p.do(chromedp.Navigate(server.URL + "/ui/"))
	p.click("#runs", "^1 failing")
	p.await(`text("#run-list a") == "flaky" && /0 running\s*1 waiting\s*1 failing\s*0 stalled\s*0 succeeded\s*15 failed/.test(text("#run-tabs"))`)
	checkURLs(p)
	checkOperations(p)
	checkBulk(p)

	p.offline.Store(true) // the console reports the 404 of the deleted run
	p.click("#run", "^Delete")
	p.click("#change", "^Delete")
	p.await(`text("#change-outcome").includes("is deleted") && text("#run").includes("no such run")`)
}

func checkURLs(p *page) {
	const parent = `text("#run:not([hidden]) h2").includes("order a/b %%2F#é&id=+;") && text("#run .badge") == "waiting"`
	const child = `text("#run:not([hidden]) h2").includes("shipping a/b") && text("#run .steps").includes("transit")`
	p.click("#runs", "^1 waiting")
	p.click("#run-list", "a/b")
	p.await(parent)
	p.do(chromedp.Reload())
	p.click("#run .steps", "workflow.shipping/")
	p.await(child)
	p.do(chromedp.Reload())
	p.await(child)
	p.click("#run", "^Why")
	p.await(`text("#entity:not([hidden])").includes("transit") && all("#run")[0].hidden`)
	p.do(chromedp.Reload())
	p.await(`text("#entity:not([hidden])").includes("transit") && !history.back()`)
	p.await(child + ` && all("#entity")[0].hidden && !history.back()`)
	p.await(parent + ` && !history.forward()`)
	p.await(child + ` && !history.back()`)
	p.await(parent)
}

func checkOperations(p *page) {
	p.enter("#run-token", pageToken)
	p.await(`["Deadline", "once", "Signals not taken (1)", "shipping the parcel"].every(s => text("#run").includes(s))`)
	p.inBothLayouts("parent")
	p.click("#run", "^Wake")
	p.click("#change", "^Wake")
	p.await(`text("#change-outcome").includes("executed once")`)
	p.click("#change", "Close")
	p.click("#run", "^Terminate")
	p.fill("#change-reason", markup)
	p.click("#change", "^Terminate")
	p.await(`text("#change-outcome").includes("is terminated") && text("#run .badge") == "terminated"`)
	p.await(`text("#run .failure").includes(%q) && text("#run").includes("Signals not taken (1)")`, markup)
	p.click("#change", "Close")

	p.click("#run", "^Restart")
	p.await(`all("#change-confirm")[0].disabled`)
	p.fill("#change-from", "step")
	p.fill("#change-step", "pack")
	p.click("#change", "Dry run")
	p.await(`/to repeat: 1\s+step pack/.test(text("#change-outcome")) && text("#run .badge") == "terminated"`)
	p.inBothLayouts("restart")
	p.click("#change", "^Restart")
	p.await(`text("#change-outcome").includes("is restarted") && !["", "terminated"].includes(text("#run .badge"))`)
	p.click("#change", "Close")
}

func checkBulk(p *page) {
	p.click("#runs", "^15 failed")
	p.fill("#run-prefix", "other/")
	p.await(`all("#run-list tbody tr").length == 3`)
	p.click("#runs", "Change in bulk")
	p.fill("#change-operation", "Restart") // they fail again
	p.click("#change", "Dry run")
	p.click("#change", "^Restart 3 runs")
	p.await(`text("#change-outcome") == "3 of 3 done, 0 skipped, 0 failed"`)
	p.fill("#change-operation", "Delete")
	p.click("#change", "Dry run")
	p.await(`text("#change-outcome").includes("Nothing was changed")`)
	p.fill("#change-prefix", "acme/")
	p.await(`all("#change-confirm")[0].disabled`)
	p.fill("#change-status", "")
	p.click("#change", "Dry run")
	p.await(`text("#change-outcome").startsWith("12 runs match")`)
	p.inBothLayouts("bulk")
	p.click("#change", "^Delete 12 runs")
	p.await(`text("#change-outcome") == "12 of 12 done, 0 skipped, 0 failed" && all("#change-progress")[0].position == 1`)
	p.click("#change", "Close")
	p.fill("#run-prefix", "")
	p.await(`text("#run-list a").split(",").sort().join() == "other/12,other/13,other/14"`)
}

func checkTimeline(p *page) {
	p.click("#runs", "^1 waiting")
	p.click("#runs", "img")
	p.await(`all("#run .steps li:not(.ruler)").length == 7 && text("#run .steps").includes("30 d left") && !text("#run").includes("secret")`)
	// The three branches overlap, and keep their widths beside a sleep of a month.
	p.await(`(b => b[2].width > 10 && b.every(r => r.left < Math.min(...b.map(r => r.right))))(all("#run rect.succeeded").slice(1, 4).map(e => e.getBoundingClientRect()))`)
	p.await(`all("#run rect.failed").length == 2 && all("#run rect.future").length == 1 && text("#run .error").includes(%q)`, "2 failed attempts: 503 from the bank "+markup+`\u001b`)
	p.inBothLayouts("run")
	p.offline.Store(true) // the console reports the 401
	p.enter("#run-token", "not-the-token")
	p.await(`text("#run-unlock").includes("did not accept")`)
	p.enter("#run-token", pageToken)
	p.await(`text("#run").includes("secret input") && text("#run").includes("%d") && !all("#run-unlock")[0].checkVisibility()`, bigInt)
	p.offline.Store(false)
	p.click("#run", "^charge")
	p.click("#run", "^approval")
	p.await(`["Attempt 1 failed", "Attempt 2 failed", "secret result", "secret signal"].every(s => text("#run .details").includes(s)) && all("img").length == 1`)
	p.inBothLayouts("payloads")
}

func checkLongRun(p *page) {
	p.click("#runs", "^1 succeeded")
	p.click("#runs", "import")
	p.click("#run", "Last")
	p.await(`text("#run").includes("Steps 2,961 to 3,000 of 3,000") && text("#run .steps").includes("item 2999")`)
	p.inBothLayouts("long")
	p.click("#run", "Only the 1 ")
	p.await(`text("#run .steps .name button") == "item 77"`)
}

func checkEntityPage(p *page) {
	p.do(chromedp.SetValue(chromedp.CSS("#type"), "ledger"))
	p.enter("#id", markup)
	p.await(`text("#state").includes(%q) && all("#entity .items").every(list => list.children.length == 20) && all("#entity .items").length == 3`, strconv.Itoa(bigInt))
	p.await(`all("img").length == 1 && text("#entity").includes("\\u202e") && !/[\u001b\u202e]/.test(document.body.outerHTML)`)
	p.inBothLayouts("entity")
	p.enter("#id", "never used")
	p.await(`text("#entity").includes("Nothing is stored or active under this ID") && text("#state").includes("No state is stored")`)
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
		return manage.Handler(n, manage.Options{Token: pageToken})
	}, func(_ int, c *troupe.Config) { c.Store = db })
	removed.Store(true)
	succeed(t, c.Restart(0))
	p, server := openBrowser(t), httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.offline.Store(true)

	p.do(chromedp.Navigate(server.URL + "/ui/"))
	p.await(`all("#workflows")[0].checkVisibility() && /checkout[^]*No member declares this workflow/.test(text("#run-tabs"))`)
	p.await(`text("#run-list a") == %q`, markup)
	p.inBothLayouts("undeclared")
}
