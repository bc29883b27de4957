//go:build (full || acceptance) && unix

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
)

// A tab shows the page of site-0.
type tab struct {
	t   *testing.T
	ctx context.Context
}

func openBrowser(t *testing.T) context.Context {
	path := tier.Chromium(t)
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-quic", true),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0), chromedp.WSURLReadTimeout(2*time.Minute))
	allocator, release := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(release)
	browser, closeBrowser := chromedp.NewContext(allocator)
	t.Cleanup(closeBrowser)
	must(t, chromedp.Do(browser, chromedp.Navigate("about:blank")))
	return browser
}

func openTab(browser context.Context, t *testing.T, url string) tab {
	ctx, closeTab := chromedp.NewContext(browser)
	t.Cleanup(closeTab)
	must(t, chromedp.Do(ctx, chromedp.Navigate(url)))
	return tab{t, ctx}
}

// evaluate runs statements, which may call $(selector), and returns the value of the last one.
func (b tab) evaluate(script string) string {
	b.t.Helper()
	text, err := chromedp.Run(b.ctx, chromedp.Evaluate[string]("{ const $ = s => document.querySelector(s);"+script+"}"))
	must(b.t, err)
	return text
}

// shows waits until the page is live, with exactly these totals and rows.
func (b tab) shows(sum Summary, devices ...Device) {
	b.t.Helper()
	want := fmt.Sprintf("live\n%d of %d online, %d W", sum.Online, sum.Devices, sum.Watts)
	status := map[bool]string{true: "online", false: "offline"}
	for _, d := range devices {
		want += fmt.Sprintf("\n%s,%s,%s,%s,%d", d.Name, status[d.Twin.Online], d.Twin.Desired.Mode, d.Twin.Reported.Mode, d.Twin.Reported.Watts)
	}
	eventually(b.t, func() error {
		return differs("the page", b.evaluate(`
			const rows = [...$("#devices").rows].map(row => [...row.cells].map(cell => cell.textContent));
			[$("#status").textContent, $("#totals").textContent, ...rows].join("\n")`), want)
	})
}

func (b tab) command(device, mode string) {
	b.evaluate(fmt.Sprintf(`$("#device").value = %q; $("#mode").value = %q; $("#send").click(); ""`, device, mode))
}

// screenshot is kept by go test -artifacts.
func (b tab) screenshot() {
	image, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	must(b.t, err)
	must(b.t, os.WriteFile(filepath.Join(b.t.ArtifactDir(), "page.png"), image, 0o600))
}

// idleBehindNginx opens a page of a separate cluster, where nothing happens. check waits until
// nginx's default timeout of 60 s has passed, and expects a push on the page's first socket.
func idleBehindNginx(browser context.Context, t *testing.T) (check func()) {
	node, err := startLocal(t.Context(), store.NewMemory())
	must(t, err)
	t.Cleanup(node.crash)
	b := openTab(browser, t, behindNginx(t, node.URL))
	b.shows(Summary{})
	b.evaluate(`window.reconnects = 0;
		window.WebSocket = class extends WebSocket { number = ++reconnects }; ""`)
	idle := time.After(65 * time.Second)
	return func() {
		<-idle
		b.command("<i>a</i>", "<b>on</b>")
		b.shows(Summary{Devices: 1}, Device{"<i>a</i>", Twin{Desired: Settings{"<b>on</b>"}}})
		must(t, differs("reconnects of the idle page", b.evaluate("String(reconnects)"), "0"))
	}
}
