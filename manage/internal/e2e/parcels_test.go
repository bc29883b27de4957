//go:build full || acceptance

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/browsertest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

const (
	readToken   = "only-reads-0123456789"
	errDeclined = entity.Error("card declined")
)

// A parcel is the input of a run.
type parcel struct {
	Merchant    string
	Booking     time.Duration // how long the carrier takes; 0 skips that step
	Transit     time.Duration
	Step, Error string // that fails
}

// A countingStore counts the reads of runs and of failure markers.
type countingStore struct {
	*store.Memory
	loads, lists atomic.Int64
	old          atomic.Bool // markers have no cause, as those of release 0.7.0
}

func (s *countingStore) Load(ctx context.Context, r driver.TypeID, q []driver.Query) ([]driver.History, error) {
	s.loads.Add(int64(len(q)))
	return s.Memory.Load(ctx, r, q)
}

func (s *countingStore) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	s.lists.Add(1)
	page, err := s.Memory.Messages(ctx, cluster, after, limit)
	for i := 0; s.old.Load() && i < len(page); i++ {
		page[i].Metadata = ""
	}
	return page, err
}

type parcelNode struct {
	http.Handler
	ctx context.Context
	api http.Handler
}

// parcels is a parcel service on three nodes.
type parcels struct {
	*troupetest.Cluster[parcelNode]
	*tracking
	t            *testing.T
	version      string
	customers    int
	db           *countingStore
	hangs, fixed atomic.Bool
	stepWarnings atomic.Int64

	print         *entity.Task[int, int]
	label         entity.Op[int, int, int]
	carrier       *entity.Limit
	ship, order   *workflow.Workflow[parcel, int]
	merchants     *entity.Type[int]
	bill, balance entity.Op[int, time.Duration, int]
}

func newParcels(t *testing.T) *parcels {
	s := &parcels{t: t, db: &countingStore{Memory: store.NewMemory()}, carrier: entity.NewLimit("carrier", entity.Total(4)), merchants: entity.Stored[int]("merchant")}
	s.tracking, s.version = newTracking(), "2.4.1"
	slow := func(n *int, _ entity.Ctx, d time.Duration) (int, error) { time.Sleep(d); *n++; return *n, nil }
	s.bill, s.balance = entity.Method(s.merchants, "bill", slow), entity.Method(s.merchants, "balance", slow)
	s.print = entity.NewTask[int, int]("print", s.carrier.For("printer"))
	printer := s.print.Using(func(ctx context.Context, _ int) (int, error) { return 0, s.book(ctx, time.Second) })
	printed := entity.Method(s.merchants, "printed", func(n *int, _ entity.Ctx, r entity.Result[int]) (int, error) { *n++; return 0, r.Err })
	s.label = entity.Method(s.merchants, "label", func(_ *int, c entity.Ctx, n int) (int, error) { entity.Start(c, s.print, n, printed); return 0, nil })
	s.ship = workflow.New("ship", s.shipParcel)
	s.order = workflow.New("order", func(w workflow.Ctx, p parcel) (int, error) {
		return workflow.Child(w, "ship", s.ship, w.ID()+"-parcel", p)
	})
	s.Cluster = troupetest.New(t, 3, func(n *troupe.Node) (a parcelNode, err error) {
		a.ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 6}, s.carrier, s.ship, s.order, printer, s.merchants, s.parcels, s.text, s.delivery)
		if err == nil {
			a.api = s.api(a.ctx, n)
			a.Handler, err = manage.Handler(n, manage.Options{Token: pageToken, ReadToken: readToken, AllowCalls: true, AllowRepairs: true, OpenReads: true})
		}
		return a, err
	}, func(_ int, c *troupe.Config) {
		c.Store, c.AppVersion, c.Log = s.db, s.version, slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})
	time.Sleep(10 * time.Second) // until the members agree
	return s
}

// Write takes the nodes' warnings.
func (s *parcels) Write(line []byte) (int, error) {
	s.stepWarnings.Add(int64(bytes.Count(line, []byte("step failed"))))
	return len(line), nil
}

func (s *parcels) shipParcel(w workflow.Ctx, p parcel) (_ int, err error) {
	if p.Booking > 0 {
		_, err = workflow.Step(w, "book", func(ctx context.Context) (int, error) { return 0, s.book(ctx, p.Booking) }, s.carrier.For(p.Merchant))
	}
	if err != nil || p.Step == "" {
		return 0, cmp.Or(err, workflow.Sleep(w, "transit", p.Transit))
	}
	return workflow.Step(w, p.Step, func(context.Context) (int, error) {
		switch {
		case s.fixed.Load():
			return 0, nil
		case p.Error == string(errDeclined):
			return 0, errDeclined
		}
		return 0, entity.Permanent(errors.New(p.Error))
	})
}

func (s *parcels) book(ctx context.Context, takes time.Duration) error {
	if s.hangs.Load() {
		takes = month
	}
	select {
	case <-time.After(takes):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *parcels) start(prefix string, count int, p parcel) {
	ctx := s.App(0).ctx
	for i := range count {
		succeed(s.t, s.ship.From(ctx).Start(ctx, fmt.Sprint(prefix, "-", i), p))
	}
	time.Sleep(time.Second)
}

func (s *parcels) send(authorization, method, path, form string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, path, strings.NewReader(form)), httptest.NewRecorder()
	r.Header = http.Header{"Authorization": {authorization}, "Content-Type": {"application/x-www-form-urlencoded"}}
	s.App(0).ServeHTTP(w, r)
	return w
}

func (s *parcels) get(path string) string {
	s.t.Helper()
	w := s.send("Bearer "+readToken, "GET", path, "")
	if w.Code != http.StatusOK {
		s.t.Errorf("%s: %d %s", path, w.Code, w.Body)
	}
	return w.Body.String()
}

// want checks how often a regular expression matches a response.
func (s *parcels) want(path, pattern string, times int) {
	s.t.Helper()
	body := s.get(path)
	if got := len(regexp.MustCompile(pattern).FindAllString(body, -1)); got != times {
		s.t.Errorf("%s has %s %d times, want %d: %s", path, pattern, got, times, body[max(0, len(body)-2500):])
	}
}

// crowd has 300 callers use one slow merchant until stop is called.
func (s *parcels) crowd(takes time.Duration) (stop func()) {
	var callers sync.WaitGroup
	var stopped atomic.Bool
	for i := range 300 {
		callers.Go(func() {
			time.Sleep(time.Duration(i) * 17 * time.Millisecond)
			for !stopped.Load() {
				ctx, cancel := context.WithTimeout(s.App(i%3).ctx, 5*time.Second)
				method := []entity.Op[int, time.Duration, int]{s.bill, s.bill, s.balance}[i%3]
				_, _ = method(ctx, s.merchants.From(ctx), "Acme Ltd", takes) // many fail
				cancel()
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	time.Sleep(20 * time.Second)
	return func() { stopped.Store(true); callers.Wait(); time.Sleep(10 * time.Second) }
}

// fail has a release fail 200 runs, and adds later failures of other causes.
func (s *parcels) fail() {
	s.start("release", 200, parcel{Step: "label", Error: "no template"})
	s.start("declined", 600, parcel{Step: "charge", Error: string(errDeclined)})
	s.start("refused", 5, parcel{Step: "charge", Error: "the bank answered with code 2001"})
	s.start("outage", 4, parcel{Step: "charge", Error: "the bank answered with code 3000"})
	s.start("other", 1, parcel{Step: "notify", Error: "no template"})
	for i, name := range strings.Fields("ann bob cy dee eve fay gus hal") {
		s.start(fmt.Sprint("mail", i), 1, parcel{Step: "notify", Error: "cannot greet " + name + "@" + name + ".example"})
	}
	time.Sleep(15 * time.Second)
}

// browseParcels opens the dashboard of a service that runs in virtual time. That time passes only within the functions that
// are given to do, and within requests.
func browseParcels(t *testing.T) (p *page, do func(func(*parcels))) {
	return browseParcelsFrom(t, 5*time.Minute)
}

// browseParcelsFrom starts the service's clock some time before that of the browser.
func browseParcelsFrom(t *testing.T, ago time.Duration) (p *page, do func(func(*parcels))) {
	p = browsertest.Open(t)
	calls, returned, ended, now := make(chan func(*parcels)), make(chan struct{}), make(chan struct{}), time.Now()
	go func() {
		defer close(ended)
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(now.Round(0)) - ago)
			s := newParcels(t)
			for f := range calls {
				f(s)
				returned <- struct{}{}
			}
		})
	}()
	var turn sync.Mutex
	do = func(f func(*parcels)) {
		turn.Lock()
		defer turn.Unlock()
		select {
		case calls <- f:
		case <-ended:
		}
		select {
		case <-returned:
		case <-ended:
		}
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		form, _ := io.ReadAll(r.Body)
		answer := httptest.NewRecorder()
		do(func(s *parcels) { answer = s.send(r.Header.Get("Authorization"), r.Method, r.RequestURI, string(form)) })
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = answer.Body.WriteTo(w)
	}))
	t.Cleanup(func() { server.Close(); close(calls); <-ended })
	p.Offline.Store(true) // a request may time out while an incident is prepared
	p.Do(chromedp.Navigate(server.URL + "/ui/"))
	p.Await(`text(".heading .badge") == "Healthy"`)
	p.Unlock(pageToken)
	return p, do
}
