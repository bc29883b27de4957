package e2e

import (
	"fmt"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
)

// click waits for a button with a label that matches a regular expression, and clicks it.
func (p *page) click(within, label string) {
	p.t.Helper()
	p.await(`all(%q).filter(b => new RegExp(%q).test(b.innerText)).slice(0, 1).map(b => b.click()).length`, within+" button", label)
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
	p.click("#run", "Retry or cancel")
	p.click("#dialog", "^Retry")
	p.click("#dialog", "Close")
	p.await(`text("#run .badge") == "succeeded"`)
	p.click("#run", "Close")
	checkEntityPage(p)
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
