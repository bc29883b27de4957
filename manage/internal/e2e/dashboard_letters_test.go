//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestRecoveryFromABadDayInChromium(t *testing.T) {
	t.Parallel()
	p, keys, typ := browsertest.Open(t), make(chan string, 2), entity.Stored[string]("note")
	var mended atomic.Bool
	write := entity.Method(typ, "write", func(s *string, c entity.Ctx, text string) (bool, error) {
		*s += text
		if c.ID() == "stuck" {
			return false, entity.ErrTemporary
		} else if !mended.Load() {
			return false, entity.Error(markup)
		}
		return true, nil
	})
	pay := workflow.New("pay", func(w workflow.Ctx, _ int) (int, error) {
		if w.ID() == "caller" {
			_, err := workflow.Call(w, "write", write, "stuck", "")
			return 0, err
		}
		defer w.OnFailure("void", func(workflow.Ctx) error { return nil })
		return workflow.Step(w, "charge", func(ctx context.Context) (int, error) {
			keys <- entity.TaskKey(ctx)
			return 0, errors.New("no answer")
		}, entity.Attempts(1))
	})
	var ctx context.Context
	c := troupetest.New(t, 1, func(n *troupe.Node) (_ http.Handler, err error) {
		ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, typ, pay)
		p.Check(err)
		return manage.Handler(n, manage.Options{Token: pageToken, OpenReads: true})
	}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	for _, text := range []string{"1", "2", "3"} {
		p.Check(write.SendDurable(ctx, typ.From(ctx), "a&b", text))
	}
	succeed(t, pay.From(ctx).Start(ctx, "caller", 0), pay.From(ctx).Start(ctx, "order", 0))
	server := httptest.NewServer(c.App(0))
	defer server.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/ui/"))
	p.Click("#problems", "could not be handled")
	p.Await(`all("#letters tbody tr").length == 3 && all("#letters pre").length == 0 && text("#groups a") == %q`, markup)
	mended.Store(true)
	checkManyLetters(p)
	checkSetAside(p)
	checkKeyInDoubt(p)
	if first := <-keys; first == <-keys {
		t.Error("the charge has kept its key")
	}
}

func checkManyLetters(p *page) {
	p.Click("#groups", "Retry all")
	p.Enter("#login-token", pageToken)
	p.Await(`text("#letters pre") == '"1","2","3"'`)
	p.Confirm("Retry 3 dead letters", "3 done")
	p.Await(`text("#letters").includes("No dead letters")`)
	p.Find("note", "a&b")
	p.Await(`text("#state pre") == '"123"' || all(".heading button")[0]?.click()`) // Refresh
}

func checkSetAside(p *page) {
	p.Goto("/entity?type=workflow.pay&id=caller")
	p.Await(`/note "stuck"[^]*choose Set aside/.test(text("#why"))`)
	p.Find("note", "stuck")
	p.Click("#messages", "Set aside")
	p.Confirm("Set aside", "is set aside")
}

func checkKeyInDoubt(p *page) {
	p.Goto("workflow=pay&id=order")
	p.Click(".heading", "Restart")
	p.Await(`text("#outcome").includes("step charge is unknown") && !all("#action")[0].checkValidity()`)
	p.Fill("#outcome select", "new")
	p.Screenshot("key-in-doubt")
	p.Confirm("Restart", "is restarted")
}

func TestPastedAndLongIDsInChromium(t *testing.T) {
	t.Parallel()
	p, typ := browsertest.Open(t), entity.Stored[int]("card")
	pay := entity.Method(typ, "pay", func(*int, entity.Ctx, int) (int, error) { return 0, entity.Error("unknown plan") })
	c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) { return typ.Join(n, entity.Sharding{Shards: 1}) },
		func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	for _, id := range []string{"ann", " ann", strings.Repeat("W", 200)} {
		p.Check(pay.SendDurable(t.Context(), c.App(0), id, 1))
	}
	handler, err := manage.Handler(c.Node(0), manage.Options{})
	p.Check(err)
	server := httptest.NewServer(handler)
	defer server.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(server.URL + "/ui/#/dead-letters"))
	p.Await(`all("#letters .error-text").length == 3`)
	p.Await(`all("#letters .error-text")[0].clientWidth >= 150`)
	p.Enter("[name=entity]", `" ann"`)
	p.Enter("[name=method]", " pay ")
	p.Await(`location.hash.endsWith("?method=pay&id=+ann") && all("#letters tbody tr").length == 1`)
	p.Find("card", "ann ")
	p.Await(`location.hash == "#/entity?type=card&id=ann"`)
}
