package overload

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/manage/prometheus"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

const (
	ms  = time.Millisecond
	sec = time.Second
	// everybody is so many wallets that each call loads one.
	everybody = 1e9
)

type none = entity.None

type Wallet struct{ Cents int }

// A service is a wallet service behind a load balancer. A test may declare more before it calls start.
type service struct {
	*troupetest.Cluster[*instance]
	t        *testing.T
	db       *database
	began    time.Time
	sharding entity.Sharding
	more     func(*troupe.Node, *instance) error
	requests atomic.Int64
	callOnly bool // the last node only calls

	wallets *entity.Type[Wallet]
	deposit entity.Op[Wallet, int, int]
	slow    entity.Op[Wallet, int, int] // it waits that many milliseconds for another service
	billAt  entity.Op[Wallet, time.Time, none]
	balance entity.ViewOp[Wallet, none, int]
	onBill  func(context.Context) error
	done    atomic.Int64 // commits of slow and of bills
}

type instance struct {
	*gateway.API
	wallets *entity.Client[Wallet]
	orders  *workflow.Runs[plan, int] // see shop
}

func run(t *testing.T, f func(*testing.T, *service)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(15 * time.Minute) })
		s := &service{t: t, db: &database{Memory: store.NewMemory(), processor: make(chan struct{}, 1)}, wallets: entity.Stored[Wallet]("wallet")}
		count := func(context.Context) { s.done.Add(1) }
		s.more = func(*troupe.Node, *instance) error { return nil }
		s.onBill = func(context.Context) error { return nil }
		s.deposit = entity.Method(s.wallets, "deposit", func(w *Wallet, _ entity.Ctx, n int) (int, error) {
			w.Cents += n
			return w.Cents, nil
		})
		s.slow = entity.Method(s.wallets, "slow", func(w *Wallet, c entity.Ctx, n int) (int, error) {
			w.Cents++
			c.AfterCommit(count)
			return w.Cents, work(c, time.Duration(n)*ms)
		})
		bill := entity.Method(s.wallets, "bill", func(w *Wallet, c entity.Ctx, _ none) (none, error) {
			w.Cents--
			c.AfterCommit(count)
			return none{}, s.onBill(c)
		})
		s.billAt = entity.Method(s.wallets, "billAt", func(w *Wallet, c entity.Ctx, at time.Time) (none, error) {
			w.Cents++
			bill.Remind(c, "bill", deliver.At(at), none{})
			return none{}, nil
		})
		s.balance = entity.View(s.wallets, "balance", func(w *Wallet, _ none) (int, error) { return w.Cents, nil })
		f(t, s)
	})
}

func onOneAndThreeNodes(t *testing.T, f func(_ *testing.T, _ *service, nodes int)) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint("nodes=", nodes), func(t *testing.T) { run(t, func(t *testing.T, s *service) { f(t, s, nodes) }) })
	}
}

// start starts the nodes and places the shards. The database is free until open.
func (s *service) start(nodes int) *service {
	s.Cluster = troupetest.New(s.t, nodes, s.join, func(i int, c *troupe.Config) {
		c.CallOnly = s.callOnly && i == nodes-1
		c.Store, c.Log, c.Roundtrip = &pool{s.db, make(chan struct{}, 4)}, slog.New(slog.DiscardHandler), false
	})
	time.Sleep(3 * sec)
	s.each(3000, 100, func(i int) error {
		return errOf(s.balance(s.t.Context(), s.App(i%nodes).wallets, anyOf(everybody), none{}))
	})
	return s
}

func (s *service) join(n *troupe.Node) (*instance, error) {
	wallets, err := s.wallets.Join(n, s.sharding)
	if err != nil {
		return nil, err
	}
	in := &instance{API: gateway.New(gateway.AllowAll), wallets: wallets}
	in.MaxRequests, in.Log = 3000, n.Log() // the limit of package app, which needs real ports
	gateway.Post(in.API, "/wallets/{id}/deposit", wallets, s.deposit)
	gateway.Post(in.API, "/wallets/{id}/slow", wallets, s.slow)
	gateway.Get(in.API, "/wallets/{id}", wallets, s.balance)
	return in, s.more(n, in)
}

// open makes the database cost time, and starts the clock of the test.
func (s *service) open() {
	s.db.slowdown.Store(1)
	s.began = time.Now()
}

// at waits until a second of that clock.
func (s *service) at(second int) { time.Sleep(time.Until(s.began.Add(time.Duration(second) * sec))) }

// midnight sets a reminder in each of n wallets, and opens when they are all due. The wallets are passivated by then.
func (s *service) midnight(n int) {
	due := time.Now().Add(3 * time.Minute)
	s.each(n, 200, func(i int) error { return errOf(s.billAt(s.t.Context(), s.App(0).wallets, nth(i), due)) })
	time.Sleep(time.Until(due) - ms)
	s.open()
}

// awaitDone checks that n slow calls or bills are committed within a time since open.
func (s *service) awaitDone(n int64, within time.Duration) {
	s.t.Helper()
	for s.done.Load() < n {
		if time.Since(s.began) > within {
			s.t.Fatalf("after %v, %d of %d are done", within, s.done.Load(), n)
		}
		time.Sleep(20 * ms)
	}
	s.t.Logf("%d are done after %v", n, time.Since(s.began))
}

// RoundTrip is the load balancer. As over TCP, a node learns that a client has gone, but not its deadline.
func (s *service) RoundTrip(r *http.Request) (*http.Response, error) {
	s.requests.Add(1)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(r.Context(), cancel)()
	in, answer, node := r.WithContext(ctx), httptest.NewRecorder(), rand.N(s.Size())
	if in.Body == nil {
		in.Body = http.NoBody
	}
	s.App(node).ServeHTTP(answer, in)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return answer.Result(), nil
}

// why returns the entries of all nodes about overload.
func (s *service) why() string {
	var text strings.Builder
	for i := range s.Size() {
		for _, w := range s.Node(i).Why().Waits {
			if w.What == "overload" {
				text.WriteString(w.Why + "\n")
			}
		}
	}
	return text.String()
}

func (s *service) wantWhy(want string) {
	s.t.Helper()
	if got := s.why(); !strings.Contains(got, want) || want == "" && got != "" {
		s.t.Errorf("/why says %q, want %q", got, want)
	}
}

// wantMetrics checks that each series is at least 1 on some node.
func (s *service) wantMetrics(series ...string) {
	s.t.Helper()
	page := httptest.NewRecorder()
	for i := range s.Size() {
		prometheus.Handler(s.Node(i)).ServeHTTP(page, httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "/metrics", http.NoBody))
	}
	for _, name := range series {
		if !regexp.MustCompile(regexp.QuoteMeta("troupe_"+name) + " [1-9]").Match(page.Body.Bytes()) {
			s.t.Errorf("no node has counted %s", name)
		}
	}
}

// each calls f for 0 to n-1 on some goroutines. No call may fail.
func (s *service) each(n, goroutines int, f func(i int) error) {
	s.t.Helper()
	each(s.t, n, goroutines, f)
}

func each(t testing.TB, n, goroutines int, f func(i int) error) {
	t.Helper()
	var all sync.WaitGroup
	var next atomic.Int64
	var failure atomic.Pointer[error]
	for range goroutines {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && failure.Load() == nil; i = int(next.Add(1)) - 1 {
				if err := f(i); err != nil {
					failure.Store(&err)
				}
			}
		})
	}
	all.Wait()
	if err := failure.Load(); err != nil {
		t.Fatal(*err)
	}
}

// work passes time, as a call to another service does.
func work(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func errOf[T any](_ T, err error) error { return err }
func nth(i int) string                  { return fmt.Sprint("u", i) }
func anyOf(n int) string                { return nth(rand.N(n)) }
