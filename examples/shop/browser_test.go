//go:build (full || acceptance) && unix

package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

const stockPage = `<!doctype html><script>
window.seen = [];
new EventSource("/stock/lamp").onmessage = e => seen.push([Number(e.lastEventId), JSON.parse(e.data).available]);
</script>`

// A proxy serves the page, and passes each stream to the next node that accepts a connection.
type proxy struct {
	cluster *faulttest.Cluster
	serving atomic.Int32
	resumed atomic.Int32 // streams that came with a cursor
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/stock/lamp" {
		_, _ = io.WriteString(w, stockPage) // the browser may have gone
		return
	}
	for node := (p.serving.Load() + 1) % 3; r.Context().Err() == nil; node = (node + 1) % 3 {
		address, _ := p.cluster.Addresses(int(node))
		if c, err := net.Dial("tcp", address); err == nil && c.Close() == nil {
			forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
			forward.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
			forward.ModifyResponse = func(*http.Response) error {
				if p.serving.Store(node); r.Header.Get("Last-Event-ID") != "" {
					p.resumed.Add(1)
				}
				return nil
			}
			forward.ServeHTTP(w, r)
			return
		}
	}
}

// TestABrowserFollowsTheStockThroughKills kills the node that serves the stream three times, while the
// stock grows by 10 with each Seq.
func TestABrowserFollowsTheStockThroughKills(t *testing.T) {
	t.Parallel()
	tab := openTab(t)
	c := faulttest.Start(t, os.Args[0], faulttest.Setup{Store: "sqlite:" + filepath.Join(t.TempDir(), "db"), Placement: "coordinator"})
	c.Probes = []string{"/stock/lamp"}
	c.Recovered("start")
	p := &proxy{cluster: c}
	front := httptest.NewServer(p)
	defer front.Close()
	defer front.CloseClientConnections()
	defer front.Listener.Close()
	if err := chromedp.Do(tab, chromedp.Navigate(front.URL)); err != nil {
		t.Fatal(err)
	}
	var stop atomic.Bool
	var deliveries sync.WaitGroup
	var added atomic.Int64
	deliveries.Go(func() {
		for ; !stop.Load() && !t.Failed(); time.Sleep(20 * time.Millisecond) {
			c.Request("/stock/lamp/add", fmt.Sprint(added.Load()), `{"count":10}`, new(Level))
			added.Add(1)
		}
	})
	var seen [][2]int64
	caughtUp := func(resumed int32) {
		seq := max(added.Load(), 1)
		c.Eventually(func() (err error) {
			if seen, err = chromedp.Run(tab, chromedp.Evaluate[[][2]int64]("seen")); err != nil {
				return err
			} else if len(seen) == 0 || seen[len(seen)-1][0] < seq || p.resumed.Load() < resumed {
				return fmt.Errorf("after %d reconnections the page has not reached Seq %d: %v", p.resumed.Load(), seq, seen)
			}
			return nil
		})
	}
	for kills := range int32(3) {
		caughtUp(kills)
		c.Restart(syscall.SIGKILL, int(p.serving.Load()))
	}
	stop.Store(true)
	deliveries.Wait()
	if caughtUp(3); t.Failed() {
		return
	}
	for i, event := range seen {
		if event[1] != 10*event[0] || i > 0 && event[0] <= seen[i-1][0] {
			t.Fatalf("event %d is wrong or goes backwards: %v", i, seen)
		}
	}
	if last := seen[len(seen)-1][1]; last != 10*added.Load() {
		t.Errorf("the page ends on %d after %d deliveries", last, added.Load())
	}
}

// openTab starts Chromium or Chrome.
func openTab(t *testing.T) context.Context {
	t.Helper()
	path := tier.Chromium(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	ctx, closeBrowser := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox)...) // root cannot have a sandbox
	t.Cleanup(closeBrowser)
	tab, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(closeTab)
	return tab
}
