//go:build full || acceptance

// Package browsertest drives the dashboard in Chromium.
package browsertest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

// A Page is a tab of Chromium.
type Page struct {
	t       *testing.T
	Tab     context.Context
	Offline atomic.Bool // until it is set, any console message fails the test
}

// Open starts a browser that ends with the test.
func Open(t *testing.T) *Page {
	path := tier.Chromium(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	ctx, closeBrowser := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox)...)
	tab, closeTab := chromedp.NewContext(ctx)
	p, console, done := &Page{t: t, Tab: tab}, chromedp.Console(tab), make(chan struct{})
	go func() {
		defer close(done)
		for m, err := range console {
			if err == nil && m.Type != "debug" && (!p.Offline.Load() || m.Type == chromedp.ConsoleException) {
				t.Errorf("console %s: %s (%s)", m.Type, m.Text, m.URL)
			}
		}
	}()
	t.Cleanup(func() { closeTab(); closeBrowser(); cancel(); <-done })
	p.Do(chromedp.EmulateViewport(1360, 900))
	return p
}

// Check fails the test after an error.
func (p *Page) Check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// Do performs actions in the tab.
func (p *Page) Do(steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	p.Check(chromedp.Do(p.Tab, steps...))
}

// Await waits for a JavaScript condition, which may call all(selector) and text(selector).
func (p *Page) Await(format string, args ...any) {
	p.t.Helper()
	const helpers = `const all = s => [...document.querySelectorAll(s)], text = s => all(s).map(e => e.innerText).join();`
	condition := fmt.Sprintf(format, args...)
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
		holds, err := chromedp.Run(p.Tab, chromedp.Evaluate[bool]("{"+helpers+"Boolean("+condition+")}"))
		p.Check(err)
		if holds {
			return
		}
	}
	body, _ := chromedp.Run(p.Tab, chromedp.Evaluate[string]("document.body.innerText"))
	p.t.Fatalf("never true: %s\n%s", condition, body)
}

// Screenshot saves the page if TROUPE_SCREENSHOTS names a directory.
func (p *Page) Screenshot(name string) {
	if dir := os.Getenv("TROUPE_SCREENSHOTS"); dir != "" {
		data, err := chromedp.Run(p.Tab, chromedp.FullScreenshot(100))
		p.Check(err)
		p.Check(os.WriteFile(filepath.Join(dir, name+".png"), data, 0o600))
	}
}

// Click waits for an enabled button or a link with a label that matches a regular expression, and clicks it.
func (p *Page) Click(within, label string) {
	p.t.Helper()
	p.Await(`all(%q).filter(b => !b.disabled && !b.ariaDisabled && b.checkVisibility() && new RegExp(%q).test(b.innerText)).slice(0, 1).map(b => b.click()).length`, within+" :is(button, a)", label)
}

// Enter sets a field and presses Enter in it.
func (p *Page) Enter(selector, text string) {
	p.t.Helper()
	p.Await(`all(%q)[0]?.checkVisibility()`, selector)
	p.Do(chromedp.Focus(chromedp.CSS(selector)), chromedp.SetValue(chromedp.CSS(selector), text), chromedp.KeyEvent("\r"))
}

// HoldEnter presses Enter without releasing it. With repeat, the event is one that the keyboard sends while it is held.
func (p *Page) HoldEnter(repeat bool) {
	p.t.Helper()
	_, err := chromedp.Call(p.Tab, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Key: "Enter", Text: "\r", WindowsVirtualKeyCode: 13, AutoRepeat: &repeat})
	p.Check(err)
}

// Fill sets a field as typing would.
func (p *Page) Fill(selector, value string) {
	p.t.Helper()
	p.Await(`all(%q).filter(e => e.checkVisibility() && !e.disabled).map(e => { e.value = %q; e.dispatchEvent(new Event("input", {bubbles: true})) }).length`, selector, value)
}

// Goto opens a fragment of the dashboard without a reload.
func (p *Page) Goto(fragment string) {
	p.t.Helper()
	p.Await(`location.hash = %q`, fragment)
}

// Find opens an entity through the search box.
func (p *Page) Find(typ, id string) {
	p.t.Helper()
	p.Enter("#id", id)
	p.Click("#exact", "^"+typ+"$")
}

// Unlock enters the token through the button in the top bar.
func (p *Page) Unlock(token string) {
	p.t.Helper()
	p.Click("#access", "Unlock")
	p.Enter("#login-token", token)
	p.Await(`text("#access") == "Lock"`)
}

// Confirm presses the dialog's button once it has a label, waits for a text in the outcome, and closes the dialog.
func (p *Page) Confirm(label, outcome string) {
	p.t.Helper()
	p.Click("#dialog footer", label)
	p.Await(`text("#outcome").includes(%q) && all("#confirm")[0].hidden`, outcome)
	p.Click("#dialog footer", "Close")
}

// TabTo presses Tab until the label of the focused element matches a regular expression, and then types keys.
func (p *Page) TabTo(label, keys string) {
	p.t.Helper()
	matches := fmt.Sprintf(`(e => e.matches("a, button, input, select") && !e.ariaDisabled && new RegExp(%q).test(e.ariaLabel ?? (e.labels?.[0] ?? e).innerText))`, label)
	p.Await(`all("a, button, input, select").some(%s)`, matches)
	for range 300 {
		found, err := chromedp.Run(p.Tab, chromedp.Evaluate[bool](matches+"(document.activeElement)"))
		p.Check(err)
		if found {
			p.Do(chromedp.KeyEvent(keys))
			return
		}
		p.Do(chromedp.KeyEvent("\t"))
	}
	p.t.Fatalf("the keyboard does not reach %s", label)
}

// InBothLayouts checks that the page fits a phone and a laptop, and follows both themes. It ends on a light laptop.
func (p *Page) InBothLayouts(name string) {
	p.t.Helper()
	for _, width := range []int64{390, 1360} {
		p.Do(chromedp.EmulateViewport(width, 900))
		for _, theme := range [][2]string{{"dark", "rgb(14, 17, 25)"}, {"light", "rgb(244, 245, 249)"}} {
			_, err := chromedp.Call(p.Tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
				Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: theme[0]}},
			})
			p.Check(err)
			p.Await(`getComputedStyle(document.body).backgroundColor == %q && all("[aria-busy=true]").length == 0`, theme[1])
			p.Screenshot(fmt.Sprint(name, "-", theme[0], "-", width))
			p.Await(`all("html, .card, dialog").every(e => e.scrollWidth <= e.clientWidth + 1)`)
		}
	}
}
