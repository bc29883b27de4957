//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"flag"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

var manual = flag.String("manual", "", "take the manual's screenshots into this `directory`")

func openForManual(t *testing.T) *page {
	if *manual == "" {
		t.Skip("`make screenshots` runs it")
	}
	p := browsertest.Open(t)
	p.Offline.Store(true)
	return p
}

func saveForManual(p *page, name string, take chromedp.Action[[]byte]) {
	image, err := chromedp.Run(p.Tab, take)
	p.Check(err)
	p.Check(os.WriteFile(filepath.Join(*manual, name), image, 0o644))
}

func TestScreenshotOfARun(t *testing.T) {
	p := openForManual(t)
	n, err := troupe.Start(t.Context(), troupe.Config{Store: store.NewMemory()})
	p.Check(err)
	defer n.Kill()
	runs, err := exampleCheckout().Join(n)
	p.Check(err)
	handler, err := manage.Handler(n, manage.Options{Token: pageToken, OpenReads: true})
	p.Check(err)
	server := httptest.NewServer(handler)
	defer server.Close()
	p.Check(runs.Start(t.Context(), "order-1042", 0))
	p.Do(chromedp.EmulateViewport(1300, 900), chromedp.Navigate(server.URL+"/ui/#/runs"))
	p.Click("#runs", "order-1042")
	p.Await(`text(".steps").includes("return period")`)
	saveForManual(p, "workflow.png", chromedp.Screenshot(chromedp.CSS("main")))
}

func exampleCheckout() *workflow.Workflow[int, int] {
	var charges atomic.Int32
	step := func(w workflow.Ctx, name string, takes time.Duration) *workflow.Future[int] {
		return workflow.Go(w, func(w workflow.Ctx) (int, error) {
			return workflow.Step(w, name, func(context.Context) (int, error) {
				time.Sleep(takes)
				if name == "charge" && charges.Add(1) < 3 {
					return 0, errors.New("POST /charge: 503 Service Unavailable")
				}
				return 0, nil
			}, entity.Backoff(200*time.Millisecond, time.Second))
		})
	}
	return workflow.New("checkout", func(w workflow.Ctx, _ int) (int, error) {
		const ms = time.Millisecond
		for _, check := range []*workflow.Future[int]{step(w, "check address", 140*ms), step(w, "score risk", 380*ms), step(w, "quote shipping", 240*ms)} {
			if _, err := check.Get(w); err != nil {
				return 0, err
			}
		}
		if _, err := step(w, "charge", 160*ms).Get(w); err != nil {
			return 0, err
		}
		return 0, workflow.Sleep(w, "return period", month)
	})
}
