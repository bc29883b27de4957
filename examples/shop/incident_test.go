//go:build full || acceptance

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var manual = flag.String("manual", "", "save the manual's picture of the dashboard in this `directory`")

const (
	onCallToken                  = "0123456789abcdef"
	brokenOrders, declinedOrders = 200, 50
	noCarrier                    = "no carrier is configured for zone EU"
)

// An incident is the shop on three nodes, with a release that adds shipping labels and notices to
// customers. Until it is fixed, both fail.
type incident struct {
	cluster *troupetest.Cluster[incidentNode]
	fixed   atomic.Bool // applies to the nodes that start from now on
	mail    *entity.Limit

	mu       sync.Mutex
	payments map[string][]string // the paths that the bank has served for each order
	keys     map[string]bool
}

type incidentNode struct {
	ctx     context.Context
	orders  *workflow.Runs[Order, entity.None]
	console http.Handler
}

func orderID(n int) string { return fmt.Sprint("order-", 1000+n) }

func isDeclined(order string) bool {
	return strings.HasSuffix(order, "0") || strings.HasSuffix(order, "5")
}

func (in *incident) serveBank(w http.ResponseWriter, r *http.Request) {
	var p payment
	_ = json.NewDecoder(r.Body).Decode(&p) // a payment without an order fails the final check
	in.mu.Lock()
	defer in.mu.Unlock()
	if key := r.Header.Get("Idempotency-Key"); !in.keys[key] {
		in.keys[key], in.payments[p.Order] = true, append(in.payments[p.Order], r.URL.Path)
	}
	if isDeclined(p.Order) {
		w.WriteHeader(http.StatusPaymentRequired)
	}
}

func (in *incident) join(ctx context.Context, n *troupe.Node, s *shop) (incidentNode, error) {
	type customer struct{ Notices, Mailed int }
	fixed, customers, email := in.fixed.Load(), entity.Stored[customer]("customer"), entity.NewTask[payment, bool]("email", in.mail.For(""))
	mailed := entity.Method(customers, "mailed", func(s *customer, _ entity.Ctx, _ entity.Result[bool]) (bool, error) { s.Mailed++; return true, nil })
	notify := entity.Method(customers, "notify", func(s *customer, c entity.Ctx, p payment) (bool, error) {
		if !fixed && c.ID() != "ann" {
			return false, entity.Error("the template card-declined is missing")
		}
		s.Notices++
		entity.Start(c, email, p, mailed)
		return true, nil
	})
	declined := entity.Method(customers, "declined", func(_ *customer, c entity.Ctx, p payment) (bool, error) {
		return true, notify.SendDurable(c, customers, c.ID(), p)
	})
	checkout := workflow.New("checkout", listed(func(w workflow.Ctx, o Order) (none entity.None, _ error) {
		if _, err := s.checkout(w, o); err != nil {
			_, unsent := workflow.Call(w, "tell the customer", declined, o.Customer, payment{w.ID()})
			return none, errors.Join(err, unsent)
		}
		order := w.ID()
		return workflow.Step(w, "print label", func(context.Context) (entity.None, error) {
			if !fixed {
				return none, entity.Permanent(fmt.Errorf("label for %s: %s", order, noCarrier))
			}
			return none, nil
		})
	}))
	report := workflow.New("daily-report", func(workflow.Ctx, time.Time) (int, error) { return 0, nil }, workflow.Schedule(deliver.Every(24*time.Hour)))
	ctx, err := entity.Join(ctx, n, entity.Sharding{Shards: 12}, Stocks, Purchases, customers, in.mail, checkout, report,
		email.Using(func(context.Context, payment) (bool, error) { return true, nil }))
	if err != nil {
		return incidentNode{}, err
	}
	handler, err := manage.Handler(n, manage.Options{Token: onCallToken, AllowRepairs: true, OpenReads: true})
	return incidentNode{ctx, checkout.From(ctx), handler}, err
}

func (in *incident) placeOrders(p *browsertest.Page) {
	node := in.cluster.App(0)
	_, err := Add(node.ctx, Stocks.From(node.ctx), "lamp", Delivery{1000})
	p.Check(err)
	for n := range brokenOrders + declinedOrders {
		customer := []string{"ann", "bob", "cat", "dan", "eve", "fay", "gus"}[n%7]
		p.Check(Confirmed.SendOrStart(node.ctx, node.orders, orderID(n), Order{map[string]int64{"lamp": 1}, customer}, entity.None{}))
		if *manual != "" {
			time.Sleep(time.Duration(60+n%40*4) * time.Millisecond) // some load for the overview
		}
	}
	for n := range brokenOrders + declinedOrders {
		_, _ = node.orders.Result(node.ctx, orderID(n)) // the page must show their errors
	}
}

func TestABadReleaseIsHandledInChromium(t *testing.T) {
	t.Parallel()
	p, db := browsertest.Open(t), store.NewMemory()
	in := &incident{mail: entity.NewLimit("mail", entity.Total(5)), payments: map[string][]string{}, keys: map[string]bool{}}
	bank := httptest.NewServer(http.HandlerFunc(in.serveBank))
	defer bank.Close()
	in.cluster = troupetest.New(t, 3, func(n *troupe.Node) (incidentNode, error) {
		return in.join(t.Context(), n, &shop{payments: bank.URL, confirmWithin: time.Hour})
	}, func(_ int, c *troupe.Config) {
		const brisk = 50 * time.Millisecond
		c.Name, c.Store, c.Log = "shop", db, slog.New(slog.DiscardHandler)
		c.Times = troupe.Times{InitialDelay: brisk, Gossip: brisk, LeaderActions: brisk, JoinRetry: brisk}
	})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { in.cluster.App(0).console.ServeHTTP(w, r) }))
	defer front.Close()
	defer p.Offline.Store(true)

	p.Do(chromedp.Navigate(front.URL + "/#/work"))
	p.TabTo("^Pause limit mail", "\r"+onCallToken+"\r") // no later action asks for the token
	p.Confirm("Pause", "paused")
	in.placeOrders(p)
	findTheCause(p)
	visitTheOtherPages(p)

	p.Offline.Store(true) // the page's node restarts too
	in.fixed.Store(true)
	for i := range 3 {
		p.Check(errors.Join(in.cluster.Leave(i), in.cluster.Restart(i)))
	}
	recoverByKeyboard(p)

	for n := range brokenOrders + declinedOrders {
		want := "<nil> [/charge /refund /charge]"
		if isDeclined(orderID(n)) {
			want = errDeclined.Error() + " [/charge]"
		}
		_, err := in.cluster.App(0).orders.Result(t.Context(), orderID(n))
		in.mu.Lock()
		if got := fmt.Sprintf("%v %v", err, in.payments[orderID(n)]); got != want {
			t.Errorf("the error and the payments of %s: got %s, want %s", orderID(n), got, want)
		}
		in.mu.Unlock()
	}
}

// findTheCause sees the cause on the overview's first screen, and the failed step after two clicks.
func findTheCause(p *browsertest.Page) {
	p.TabTo("^Overview", "\r")
	p.Await(`text("#failures .badge") == "200,50" && text("#failures a").includes(%q) && all("#failures")[0].getBoundingClientRect().bottom < innerHeight`, noCarrier)
	p.Await(`/42 durable messages .* could not be handled/.test(text("#problems")) && text("#problems").includes("has been paused")`)
	if *manual != "" {
		image, err := chromedp.Run(p.Tab, chromedp.CaptureScreenshot())
		p.Check(errors.Join(err, os.WriteFile(filepath.Join(*manual, "dashboard.png"), image, 0o644)))
	}
	p.InBothLayouts("shop-overview")
	p.Click("#failures", noCarrier)
	p.Await(`all("#runs tbody tr").length == 25 && !text("#runs").includes("declined")`)
	p.InBothLayouts("shop-runs")
	p.Click("#runs", "^order-")
	p.Await(`/print label[^]*%s/.test(text(".steps"))`, noCarrier)
	p.InBothLayouts("shop-run")
}

func visitTheOtherPages(p *browsertest.Page) {
	for _, visit := range [][3]string{
		{"Dead letters", "letters", `{"order":"order-1`},
		{"Entities", "entities", "ann"},
		{"ann", "entity", "waits for mail"},
		{"Cluster", "cluster", "3 members"},
		{"Work", "work", "every 24h"},
		{"email", "tasks", "customer/ann"},
	} {
		p.TabTo("^"+visit[0], "\r")
		p.Await(`text("h1") == %q && text("main").includes(%q)`, visit[0], visit[2])
		p.InBothLayouts("shop-" + visit[1])
	}
	p.TabTo("^Cancel task", "\r")
	p.Confirm("Cancel", "is cancelled")
	p.Await(`all("#tasks tbody tr").length == 7`)
}

func recoverByKeyboard(p *browsertest.Page) {
	confirm := func(label, outcome string) {
		p.TabTo(label, "\r")
		p.Await(`text("#outcome").includes(%q) && document.activeElement.id == "close"`, outcome)
		p.Do(chromedp.KeyEvent("\r"))
	}
	p.TabTo("^Overview", "\r")
	p.TabTo(noCarrier, "\r")
	p.TabTo("^Restart matching", "\r")
	p.Await(`/^200 runs match[^]*and 199 more: .*compensation/.test(text("#outcome"))`) // the orders were refunded
	p.InBothLayouts("shop-refusal")
	p.TabTo("^From", kb.ArrowDown) // the beginning
	p.TabTo("^Preview", "\r")
	confirm("^Restart 200 runs", "200 of 200 done, 0 failed")
	p.TabTo("^Dead letters", "\r")
	p.TabTo("^Retry all", "\r")
	confirm("^Retry 42 dead letters", "42 done")
	p.TabTo("^Work", "\r")
	p.TabTo("^Resume limit", "\r")
	confirm("^Resume$", "resumed")
	p.TabTo("^Overview", "\r")
	p.Await(`text("#problems") == "" && text("#failures .badge") == "50" && text("#timeline").includes("restart a run of workflow checkout (200 times)")`)
}
