//go:build full || acceptance

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/cluster/release/releasetest"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

type page = browsertest.Page

func TestDashboardInChromium(t *testing.T) {
	t.Parallel()
	p, db := browsertest.Open(t), store.NewMemory()
	notes := entity.Stored[string]("note")
	write := entity.Method(notes, "write", func(s *string, _ entity.Ctx, text string) (bool, error) { *s = text; return true, nil })
	type app struct {
		notes   *entity.Client[string]
		handler http.Handler
	}
	c := troupetest.New(t, 3, func(n *troupe.Node) (a app, err error) {
		if a.notes, err = notes.Join(n, entity.Sharding{Shards: 12}); err == nil {
			a.handler, err = manage.Handler(n, manage.Options{BasePath: "/ops", Token: pageToken, OpenReads: true})
		}
		return a, err
	}, releasetest.NextOn(2), func(_ int, c *troupe.Config) {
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
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/large/ops/"))
	checkLargeCluster(p)

	go func() {
		for i := 0; t.Context().Err() == nil; i++ {
			_ = write.Tell(t.Context(), first.notes, fmt.Sprint(i%50), "")
			_ = write.Tell(t.Context(), first.notes, markup, markup)
			time.Sleep(10 * time.Millisecond)
		}
	}()
	p.Do(chromedp.Navigate(server.URL + "/proxy/ops#/cluster"))
	p.Await(`all(".node:has(.shard)").length == 3 && all(".node .shard").length == 12`)
	p.Await(`all(".node").map(e => e.innerText.match(/Troupe .*/)).join() == "Troupe %[1]s,Troupe %[1]s,Troupe %[2]s"`, release.Current, releasetest.Next)
	p.Screenshot("releases")
	p.Do(chromedp.KeyEvent("/"), chromedp.SetValue(chromedp.CSS("#id"), markup), chromedp.KeyEvent("\r"))
	p.Click("#exact", "note")
	p.Await(`text("h1") == %q && /In shard \d+ on 127/.test(text("#why"))`, markup)
	p.TabTo("^Unlock", "\r"+pageToken+"\r")
	p.Await(`text("#state pre") && JSON.parse(text("#state pre")) == %q`, markup)
	p.Screenshot("state")
	p.Click("#sections", "Overview")
	p.Await(`text("#hot").includes(%q) && all("img").length == 1`, markup)

	p.Click("#sections", "Cluster")
	c.Kill(2)
	p.Await(`all(".node").length == 2 && all(".node .shard").length == 12 && all('.moved[title$="from %s"]').length > 0`, c.Address(2))
	p.Click(".node:nth-child(2)", "Drain")
	p.Confirm("Drain", "")
	p.Await(`text(".node:nth-child(2)").includes("Drained") && all(".node:first-child .shard").length == 12`)
	p.Click("#sections", "Overview")
	p.Await(`["moved from %s", "was removed", "Operator: drain"].every(s => text("#timeline").includes(s))`, c.Address(2))

	p.Offline.Store(true)
	c.Kill(0)
	p.Await(`text("#stale").startsWith("Stale data from")`)
	p.Screenshot("stale")
}

func checkLargeCluster(p *page) {
	p.Await(`["#cluster", "#problems", "#timeline", "#slow"].every(s => text(s).includes(%q)) && all("img").length == 1`, markup)
	p.Await(`text("#slow").includes("\\u001b\\u202e") && !/[\u001b\u202e]/.test(document.body.outerHTML)`)
	p.Click("#sections", "Work")
	p.Await(`["#projections", "#kinds", "#limits"].every(s => text(s).includes(%q)) && text("#kinds").includes("642")`, markup)
	p.Await(`/PerKey\(2\) Total\(40\) or Total\(50\)\s+37\s+1,250/.test(text("#limits"))`)
	p.InBothLayouts("large-work")
	p.Click("#sections", "Cluster")
	p.Await(`all(".node").length == 50 && all(".node .shard").length == 1000 && all('.shard[tabindex="0"]').length == 50 && text("#nodes").includes(%q)`, markup)

	// Focus survives an update.
	p.Do(chromedp.Focus(chromedp.CSS(".node:first-child .shard:first-child")), chromedp.KeyEvent(kb.ArrowRight))
	p.Await(`window.before = all(".node .shard")[19].title`)
	p.Await(`window.before != all(".node .shard")[19].title && document.activeElement.title.startsWith("Shard 1:")`)
	p.InBothLayouts("large")
}

// largeCluster serves synthetic data of 50 nodes and 1,000 shards, of which 50 move at each request.
func largeCluster(assets http.Handler) http.Handler {
	var requests atomic.Int64
	mux, began := http.NewServeMux(), time.Now()
	mux.Handle("/", assets)
	mux.HandleFunc("/ops/cluster/overview", func(w http.ResponseWriter, _ *http.Request) {
		round := int(requests.Add(1))
		o := manage.Overview{
			Cluster: markup, Self: "10.0.0.0:25520", At: began.Add(time.Duration(round) * time.Second), Buckets: []float64{0.1},
			Problems:    []manage.Problem{{Wait: manage.Wait{What: "handler", Why: markup, Act: markup, On: []manage.Blocker{}}}},
			Timeline:    []adminjson.TimelineEntry{{At: began.Add(time.Hour), Text: markup}},
			Inbox:       []deliver.Backlog{{DeadLetters: 1}},
			Projections: []adminjson.Projection{{Name: "totals", Mode: "running", Failure: markup}},
			Limits: []adminjson.LimitOverview{
				{Name: "exporter", Numbers: []string{"PerKey(2) Total(40)", "Total(50)"}, Held: 37, Waiting: 1250}, {Name: "mail", Numbers: []string{markup}},
			},
		}
		for i := range 50 {
			typ := manage.TypeOverview{Name: "note", Slow: []adminjson.SlowEntity{{ID: markup + "\x1b\u202e", Since: began}}}
			for s := range 19 {
				typ.Shards = append(typ.Shards, manage.Shard{ShardID: fmt.Sprint(i*19 + s), NumEntities: i * s % 40})
			}
			typ.Shards = append(typ.Shards, manage.Shard{ShardID: fmt.Sprint(950 + (i+round)%50)})
			o.Nodes = append(o.Nodes, manage.NodeOverview{
				Address: fmt.Sprintf("10.0.0.%d:25520", i), Status: "Up", Reachable: true, At: o.At, Types: []manage.TypeOverview{typ},
			})
		}
		for i := range 2 {
			attempt := adminjson.TaskAttempt{Caller: "order/17", Number: 3, Since: began, Error: markup}
			o.Nodes[i].Tasks = []adminjson.TaskOverview{{Name: "charge", Running: 321, Failing: 1, Attempts: map[string]uint64{"succeeded": 4000}, Oldest: attempt, Failure: attempt}}
		}
		o.Nodes[49].Roles = []string{markup}
		_ = json.NewEncoder(w).Encode(o)
	})
	return mux
}
