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

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/troupetest"
)

func TestALargeTypeHidesNoOtherInChromium(t *testing.T) {
	t.Parallel()
	p := browsertest.Open(t)
	c := troupetest.New(t, 1, func(n *troupe.Node) (http.Handler, error) { return manage.Handler(n, manage.Options{}) })
	var overview atomic.Pointer[manage.Overview]
	mux := http.NewServeMux()
	mux.Handle("/", c.App(0))
	mux.HandleFunc("/cluster/overview", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(overview.Load())
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	defer p.Offline.Store(true)

	for _, view := range []struct{ nodes, width int }{{1, 1360}, {3, 1360}, {1, 390}} {
		overview.Store(overviewWithShards(view.nodes, 1000, 30, 1000, 30))
		p.Do(chromedp.EmulateViewport(int64(view.width), 900), chromedp.Navigate(server.URL+"/ui/#/cluster"))
		p.Await(`all(".node").length == %d && all(".node .shard").length == 2060`, view.nodes)
		p.Screenshot(fmt.Sprintf("types-%d-%d", view.nodes, view.width))
		p.Await(`all(".shards").every(e => e.getBoundingClientRect().bottom <= all("#nodes")[0].getBoundingClientRect().bottom)`)
	}
}

// overviewWithShards has one type for each count, with its shards spread evenly.
func overviewWithShards(nodes int, counts ...int) *manage.Overview {
	o := &manage.Overview{Cluster: "fleet", At: time.Now(), Buckets: []float64{0.1}, Problems: []manage.Problem{}, Timeline: []adminjson.TimelineEntry{}}
	for i := range nodes {
		node := manage.NodeOverview{Address: fmt.Sprintf("10.0.0.%d:25520", i), Status: "Up", Reachable: true, At: o.At}
		for number, count := range counts {
			typ := manage.TypeOverview{Name: fmt.Sprint("type-", number)}
			for s := i; s < count; s += nodes {
				typ.Shards = append(typ.Shards, manage.Shard{ShardID: fmt.Sprint(s), NumEntities: s % 7})
			}
			node.Types = append(node.Types, typ)
		}
		o.Nodes = append(o.Nodes, node)
	}
	return o
}
