//go:build (full || acceptance) && unix

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	_ "github.com/troupe-go/troupe/store/postgres"
)

func TestMain(m *testing.M) {
	if os.Getenv(faulttest.NodeVariable) == "" {
		os.Exit(m.Run())
	}
	go func() { // ends with the test, however that ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	main()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openBrowser(t *testing.T) context.Context {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(tier.Chromium(t)),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("no-sandbox", os.Geteuid() == 0), chromedp.WSURLReadTimeout(2*time.Minute))
	allocator, release := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(release)
	browser, closeBrowser := chromedp.NewContext(allocator)
	t.Cleanup(closeBrowser)
	must(t, chromedp.Do(browser, chromedp.Navigate("about:blank")))
	return browser
}

type tab struct {
	t       *testing.T
	ctx     context.Context
	cluster *faulttest.Cluster
}

// run runs statements, which may call $(selector), and returns the value of the last one.
func (b tab) run(script string) (string, error) {
	return chromedp.Run(b.ctx, chromedp.Evaluate[string]("{ const $ = s => document.querySelector(s);"+script+"}"))
}

func (b tab) evaluate(script string) string {
	b.t.Helper()
	text, err := b.run(script)
	must(b.t, err)
	return text
}

func (b tab) await(script, want string) {
	b.t.Helper()
	b.cluster.Eventually(func() error {
		got, err := b.run(script)
		if err == nil && got != want {
			err = fmt.Errorf("%s: got %q, want %q", script, got, want)
		}
		return err
	})
}

// chatter types a line every 50 ms, with up to four under way. It stays within 40
// lines of the other page, because a room keeps 100.
const chatter = `
	window.typed = []; window.repeats = 0; window.beforeLoss = 0;
	const me = new URLSearchParams(location.search).get("name"), send = WebSocket.prototype.send;
	WebSocket.prototype.send = function (frame) { repeats += frame.includes('"repeat"'); send.call(window.socket = this, frame); };
	window.typing = setInterval(() => {
		const lines = [...$("#lines").children], mine = lines.filter(l => l.textContent.startsWith(me)).length;
		if (typed.length - Math.max(mine, beforeLoss) > 3 || 2 * mine - lines.length > 40) return;
		$("#text").value = "<b>" + typed.length;
		typed.push(me + ": " + $("#text").value);
		$("#say").requestSubmit();
	}, 50); ""`

const status, lines = `$("#status").textContent`, `[...$("#lines").children].map(l => l.textContent)`

// startLobby starts three nodes and a browser. join logs in on a new tab.
func startLobby(t *testing.T, store string) (cluster *faulttest.Cluster, join func(node int, name string) tab) {
	browser := openBrowser(t)
	cluster = faulttest.Start(t, os.Args[0], faulttest.Setup{Store: store, Placement: "coordinator"})
	cluster.Probes = []string{"/openapi.json"}
	cluster.Recovered("the start")
	return cluster, func(node int, name string) tab {
		ctx, closeTab := chromedp.NewContext(browser)
		t.Cleanup(closeTab)
		address, _ := cluster.Addresses(node)
		must(t, chromedp.Do(ctx, chromedp.Navigate("http://"+address)))
		b := tab{t, ctx, cluster}
		b.evaluate(fmt.Sprintf(`$("#login input").value = %q; $("#login button").click(); ""`, name))
		b.await(status, "You are "+name)
		return b
	}
}

func (b tab) freeze(during func()) {
	set := func(state cdppage.SetWebLifecycleStateState) {
		_, err := chromedp.Call(b.ctx, cdppage.SetWebLifecycleState, cdppage.SetWebLifecycleStateParams{State: state})
		must(b.t, err)
	}
	set("frozen")
	during()
	set("active")
}

// typist types a line every 1.5 s, whether or not the earlier ones have arrived. It stops at 50
// lines, because a room keeps 100.
const typist = `
	window.typed = []; window.longestPause = 0; window.me = new URLSearchParams(location.search).get("name");
	const send = WebSocket.prototype.send;
	WebSocket.prototype.send = function (frame) { send.call(window.socket = this, frame); };
	let last = Date.now();
	window.typing = setInterval(() => {
		longestPause = Math.max(longestPause, Date.now() - last);
		last = Date.now();
		if (typed.length === 50) return;
		$("#text").value = typed.length;
		typed.push(me + ": " + typed.length);
		$("#say").requestSubmit();
	}, 1500); ""`

func TestLinesKeepTheirOrderUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	t.Parallel()
	database := pgtest.New(t)
	_, join := startLobby(t, database.URL())
	ann, bob := join(0, "ann"), join(1, "bob")
	pages := []tab{ann, bob}
	for _, b := range pages {
		b.evaluate(typist)
	}
	ann.await("String("+lines+".length >= 2)", "true")
	must(t, syscall.Kill(database.PID(), syscall.SIGQUIT))
	time.Sleep(25 * time.Second)
	bob.freeze(func() {
		time.Sleep(10 * time.Second)
		must(t, database.Restart())
		time.Sleep(5 * time.Second)
	})
	bob.await("String(longestPause > 14000)", "true")
	time.Sleep(3 * time.Second)
	for _, writer := range pages {
		name, typed := writer.evaluate("me"), writer.evaluate("clearInterval(typing); typed.join()")
		for _, reader := range pages {
			reader.await(fmt.Sprintf("%s.filter(l => l.startsWith(%q)).join()", lines, name), typed)
		}
		t.Log(typed)
	}

	// Bob's tab loses its connection while it is frozen, and so does not learn of the newer login.
	var again tab
	bob.evaluate(`socket.onmessage = null; ""`)
	bob.freeze(func() { again = join(2, "bob") })
	bob.await(status, "Closed: you have joined from another page")
	ann.evaluate(`$("#text").value = "last"; $("#say").requestSubmit(); ""`)
	again.await(status+" + ', ' + "+lines+".at(-1)", "You are bob, ann: last")
}

func TestTwoPagesShowEachLineOnceUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	t.Parallel()
	cluster, join := startLobby(t, pgtest.New(t).URL())
	ann, bob := join(0, "ann"), join(1, "bob")
	pages := []tab{ann, bob}
	for _, b := range pages {
		b.evaluate(chatter)
	}
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		for node := range 3 {
			if signal == syscall.SIGKILL && node < len(pages) { // this page loses the answers of calls that are stored
				// Earlier lines do not count, because a call's answer can arrive before its line is shown.
				pages[node].await(`socket.onmessage = null; beforeLoss ||= typed.length; String(typed.length - beforeLoss)`, "4")
			}
			cluster.Restart(signal, node)
			for _, b := range pages {
				b.await("String(typed.length > 10 + "+b.evaluate("String(typed.length)")+")", "true")
			}
		}
	}
	var typed []string
	for _, b := range pages {
		typed = append(typed, strings.Split(b.evaluate(`clearInterval(typing); typed.join()`), ",")...)
	}
	slices.Sort(typed)
	for _, b := range pages {
		b.await(lines+".sort().join()", strings.Join(typed, ","))
		b.await(`$("#error").textContent + (repeats >= 4)`, "true")
	}
	bob.await(lines+".join()", ann.evaluate(lines+".join()"))
	t.Logf("%d lines", len(typed))

	again := join(2, "ann")
	ann.await(status, "Closed: you have joined from another page")
	time.Sleep(2 * time.Second) // the first page must not return
	again.await(status, "You are ann")
	image, err := chromedp.Run(again.ctx, chromedp.FullScreenshot(100))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(t.ArtifactDir(), "page.png"), image, 0o600))
}
