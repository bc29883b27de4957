//go:build full || acceptance

package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestThePage(t *testing.T) {
	t.Parallel()
	tab := openTab(t)
	b := startNode(t).signIn(tab, ann)
	b.ask("<b>a</b> drop hold b")
	b.shows("You said: <b>a</b> drop [running]")
	b.click("#stop")
	b.shows("[cancelled]")
	b.awaitCalls("acme", 0)
	b.ask("Note: <i>x</i>")
	await(t, "the proposal", "<i>x</i>", func() string { return b.evaluate(`document.querySelector("#note").textContent`) })
	b.click("#approve")
	b.shows("[cancelled]", "The note is saved.[succeeded]")
	b.must(chromedp.Do(tab, chromedp.Navigate(b.urls[0]+"/?chat=1")))
	b.shows("[cancelled]", "The note is saved.[succeeded]")
	_, err := b.run(User{"acme", admin}, "", "delete", "acme")
	b.must(err)
	b.shows()
	b.ask("Hello")
	await(t, "the error", errDeleted.Error(), func() string { return b.evaluate(`document.querySelector("#error").textContent`) })
}

// A browser shows the page of the service's first node.
type browser struct {
	*service
	tab context.Context
}

func (s *service) signIn(tab context.Context, u User) browser {
	b := browser{s, tab}
	s.must(chromedp.Do(tab, chromedp.Navigate(s.urls[0])))
	b.fill("#token", testKey.token(u))
	b.click("#enter")
	return b
}

// evaluate returns an error as text, since the page may be loading.
func (b browser) evaluate(script string) string {
	text, err := chromedp.Run(b.tab, chromedp.Evaluate[string](script))
	if err != nil {
		return err.Error()
	}
	return text
}

// use runs a statement on the element e, once a user could use that.
func (b browser) use(selector, statement string) {
	b.t.Helper()
	find := fmt.Sprintf("var e = document.querySelector(%q);", selector)
	await(b.t, selector+" is usable", "true", func() string { return b.evaluate(find + "String(e.checkVisibility() && !e.disabled)") })
	b.evaluate(find + statement)
}

func (b browser) click(selector string)      { b.use(selector, "e.click()") }
func (b browser) fill(selector, text string) { b.use(selector, fmt.Sprintf("e.value = %q", text)) }

func (b browser) ask(text string) {
	b.fill("#text", text)
	b.click("#send")
}

// shows waits until the page has exactly these answers, each as TEXT[STATUS].
func (b browser) shows(answers ...string) {
	b.t.Helper()
	await(b.t, "the answers", strings.Join(answers, "|"), func() string {
		return b.evaluate(`[...document.querySelectorAll(".answer")].map(e => e.textContent + "[" + e.classList[1] + "]").join("|")`)
	})
}

// openTab starts Chromium or Chrome.
func openTab(t *testing.T) context.Context {
	t.Helper()
	path := tier.Chromium(t)
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	ctx, closeBrowser := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox)...) // root cannot have a sandbox
	t.Cleanup(closeBrowser)
	tab, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(closeTab)
	return tab
}
