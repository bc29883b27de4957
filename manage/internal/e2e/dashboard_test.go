package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/cluster/release/releasetest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

const (
	markup    = `<img src=x onerror="alert(1)">&amp;`
	pageToken = "0123456789abcdef"
)

// A page is a tab of Chromium.
type page struct {
	t       *testing.T
	tab     context.Context
	offline atomic.Bool // until it is set, any console message fails the test
}

func openBrowser(t *testing.T) *page {
	path := tier.Chromium(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	ctx, closeBrowser := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox)...)
	tab, closeTab := chromedp.NewContext(ctx)
	p, console, done := &page{t: t, tab: tab}, chromedp.Console(tab), make(chan struct{})
	go func() {
		defer close(done)
		for m, err := range console {
			if err == nil && m.Type != "debug" && (!p.offline.Load() || m.Type == chromedp.ConsoleException) {
				t.Errorf("console %s: %s (%s)", m.Type, m.Text, m.URL)
			}
		}
	}()
	t.Cleanup(func() { closeTab(); closeBrowser(); cancel(); <-done })
	p.do(chromedp.EmulateViewport(1360, 900))
	return p
}

func (p *page) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *page) do(steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	p.check(chromedp.Do(p.tab, steps...))
}

// await waits for a JavaScript condition, which may call all(selector) and text(selector).
func (p *page) await(format string, args ...any) {
	p.t.Helper()
	const helpers = `const all = s => [...document.querySelectorAll(s)], text = s => all(s).map(e => e.innerText).join();`
	condition := fmt.Sprintf(format, args...)
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
		holds, err := chromedp.Run(p.tab, chromedp.Evaluate[bool]("{"+helpers+"Boolean("+condition+")}"))
		if p.check(err); holds {
			return
		}
	}
	body, _ := chromedp.Run(p.tab, chromedp.Evaluate[string]("document.body.innerText"))
	p.t.Fatalf("never true: %s\n%s", condition, body)
}

// screenshot saves the page if TROUPE_SCREENSHOTS names a directory.
func (p *page) screenshot(name string) {
	if dir := os.Getenv("TROUPE_SCREENSHOTS"); dir != "" {
		data, err := chromedp.Run(p.tab, chromedp.FullScreenshot(100))
		p.check(err)
		p.check(os.WriteFile(filepath.Join(dir, name+".png"), data, 0o600))
	}
}

func TestDashboardInChromium(t *testing.T) {
	t.Parallel()
	p, db := openBrowser(t), store.NewMemory()
	notes := entity.Stored[string]("note")
	write := entity.Method(notes, "write", func(s *string, _ entity.Ctx, text string) (bool, error) { *s = text; return true, nil })
	type app struct {
		notes   *entity.Client[string]
		handler http.Handler
	}
	c := troupetest.New(t, 3, func(n *troupe.Node) (a app, err error) {
		if a.notes, err = notes.Join(n, entity.Sharding{Shards: 12}); err == nil {
			a.handler, err = manage.Handler(n, manage.Options{BasePath: "/ops", Token: pageToken})
		}
		return a, err
	}, releasetest.OldNodes(2), func(_ int, c *troupe.Config) {
		const quick = 50 * time.Millisecond
		c.Store, c.NoFastFailover = db, true
		c.Times.InitialDelay, c.Times.Gossip, c.Times.LeaderActions, c.Times.JoinRetry = quick, quick, quick, quick
	})
	first := c.App(0)
	mux := http.NewServeMux()
	mux.Handle("/proxy/", http.StripPrefix("/proxy", first.handler))
	mux.Handle("/large/", http.StripPrefix("/large", largeCluster(first.handler)))
	server := httptest.NewServer(mux)
	defer server.Close()
	defer p.offline.Store(true)

	p.do(chromedp.Navigate(server.URL + "/large/ops/ui/"))
	checkLargeCluster(p)

	go func() {
		for i := 0; t.Context().Err() == nil; i++ {
			_ = write.Send(t.Context(), first.notes, fmt.Sprint(i%50), "")
			_ = write.Send(t.Context(), first.notes, markup, markup)
			time.Sleep(10 * time.Millisecond)
		}
	}()
	p.do(chromedp.Navigate(server.URL + "/proxy/ops/ui"))
	p.await(`all(".node:has(.shard)").length == 3 && all(".node .shard").length == 12`)
	p.await(`all(".node .badges").map(e => e.innerText.match(/Troupe .*/)).join() == "Troupe %[1]s,Troupe %[1]s,Troupe %[2]s"`, release.Current, releasetest.Previous)
	p.screenshot("releases")
	p.do(chromedp.KeyEvent("/"), chromedp.SetValue(chromedp.CSS("#id"), markup), chromedp.KeyEvent("\r"))
	p.await(`text("#entity").includes(%q) && /In shard \d+ on 127/.test(text("#entity"))`, markup)
	p.do(chromedp.KeyEvent("\t\t\t" + pageToken + "\r"))
	p.await(`text("#state pre") && JSON.parse(text("#state pre")) == %q`, markup)
	p.screenshot("state")
	p.do(chromedp.KeyEvent(kb.Escape))
	p.await(`text("#hot").includes(%q) && /now [1-9]/.test(text("#rate")) && all("img").length == 1`, markup)

	c.Kill(2)
	p.await(`all(".node").length == 2 && all(".node .shard").length == 12 && all('.moved[title$="from %s"]').length > 0`, c.Address(2))
	p.await(`text("#timeline").includes("moved from %s") && text("#timeline").includes("was removed")`, c.Address(2))
	p.do(chromedp.Click(chromedp.CSS(".node:nth-child(2) .link")), chromedp.Click(chromedp.CSS("#confirm")), chromedp.KeyEvent(kb.Escape))
	p.await(`text(".node:nth-child(2)").includes("Drained") && all(".node:first-child .shard").length == 12`)

	p.offline.Store(true)
	c.Kill(0)
	p.await(`text("#stale:not([hidden])").startsWith("Stale data from")`)
	p.screenshot("stale")
}

func checkLargeCluster(p *page) {
	p.await(`all(".node").length == 50 && all(".node .shard").length == 1000`)
	p.await(`["#cluster", "#problems", "#nodes", "#timeline", "#slow", "#letters", "#projections", "#tasks", "#limits"].every(s => text(s).includes(%q))`, markup)
	p.await(`all("img").length == 1 && all('.shard[tabindex="0"]').length == 50`)
	p.await(`text("#slow").includes("\\u001b\\u202e") && !/[\u001b\u202e]/.test(document.body.outerHTML)`)
	p.await(`text("#tasks").includes("642")`)
	p.await(`/PerKey\(2\) Total\(40\) or Total\(50\)\s+37\s+1,250/.test(text("#limits"))`)
	// Focus survives an update.
	p.do(chromedp.Focus(chromedp.CSS(".node:first-child .shard:first-child")), chromedp.KeyEvent(kb.ArrowRight))
	p.await(`window.before = all(".node .shard")[19].title`)
	p.await(`window.before != all(".node .shard")[19].title && document.activeElement.title.startsWith("Shard 1:")`)
	// Each node reports 10 messages a second, all in the bucket from 0 to 100 ms.
	p.await(`text("#rate").includes("now 500") && text("#handler").includes("p99 99 ms")`)
	p.inBothLayouts("large")
}

// inBothLayouts checks that the page follows the theme and fits a phone. It ends on a dark desktop.
func (p *page) inBothLayouts(name string) {
	for _, view := range []struct {
		scheme, background string
		width              int64
	}{{"light", "rgb(244, 245, 249)", 390}, {"dark", "rgb(14, 17, 25)", 1360}} {
		_, err := chromedp.Call(p.tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: view.scheme}},
		})
		p.check(err)
		p.do(chromedp.EmulateViewport(view.width, 900))
		p.await(`getComputedStyle(document.body).backgroundColor == %q && document.documentElement.scrollWidth <= innerWidth`, view.background)
		p.screenshot(name + "-" + view.scheme)
	}
}

// largeCluster serves synthetic data of 50 nodes and 1,000 shards, of which 50 move at each request.
func largeCluster(assets http.Handler) http.Handler {
	var requests atomic.Int64
	mux, began := http.NewServeMux(), time.Now()
	mux.Handle("/", assets)
	mux.HandleFunc("/ops/dead-letters", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(manage.DeadLetters{Letters: []deliver.DeadLetter{{ID: 1, Type: "note", Entity: markup, Error: markup}}})
	})
	mux.HandleFunc("/ops/cluster/overview", func(w http.ResponseWriter, _ *http.Request) {
		round := int(requests.Add(1))
		o := manage.Overview{
			Cluster: markup, Self: "10.0.0.0:25520", At: began.Add(time.Duration(round) * time.Second), Buckets: []float64{0.1},
			Problems:    []manage.Problem{{Wait: manage.Wait{What: "handler", Why: markup, Act: markup, On: []manage.Holdup{}}}},
			Timeline:    []manage.TimelineEntry{{At: began.Add(time.Hour), Text: markup}},
			Inbox:       []deliver.Backlog{{DeadLetters: 1}},
			Projections: []manage.Projection{{Name: "totals", Mode: "running", Failure: markup}},
			Limits: []manage.LimitOverview{
				{Name: "exporter", Numbers: []string{"PerKey(2) Total(40)", "Total(50)"}, Held: 37, Waiting: 1250}, {Name: "mail", Numbers: []string{markup}},
			},
		}
		for i := range 50 {
			typ := manage.TypeOverview{Name: "note", Handler: []uint64{uint64(10 * round), 0}, Slow: []manage.SlowEntity{{ID: markup + "\x1b\u202e", Since: began}}}
			for s := range 19 {
				typ.Shards = append(typ.Shards, manage.Shard{ShardID: fmt.Sprint(i*19 + s), NumEntities: i * s % 40})
			}
			typ.Shards = append(typ.Shards, manage.Shard{ShardID: fmt.Sprint(950 + (i+round)%50)})
			o.Nodes = append(o.Nodes, manage.NodeOverview{
				Address: fmt.Sprintf("10.0.0.%d:25520", i), Status: "Up", Reachable: true, At: o.At, Types: []manage.TypeOverview{typ},
			})
		}
		for i := range 2 {
			attempt := manage.TaskAttempt{Caller: "order/17", Number: 3, Since: began, Error: markup}
			o.Nodes[i].Tasks = []manage.TaskOverview{{Name: "charge", Running: 321, Failing: 1, Attempts: map[string]uint64{"succeeded": 4000}, Oldest: attempt, Failure: attempt}}
		}
		o.Nodes[49].Roles = []string{markup}
		_ = json.NewEncoder(w).Encode(o)
	})
	return mux
}
