package txn_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

const errDeclined = entity.Error("declined")

// A countingStore takes 2 ms for a commit.
type countingStore struct {
	*store.Memory
	results, promises, batches atomic.Int64 // of transactions
	markers                    atomic.Int64 // of aborts and revocations
	repeated                   atomic.Int64 // those markers that a change has stored again
	stuck                      atomic.Bool  // plain commits fail
}

func (s *countingStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(2 * time.Millisecond)
	if s.stuck.Load() {
		return store.ErrUnknown
	}
	for _, w := range b.Writes {
		s.repeated.Add(int64(len(w.Revoked)))
		for _, r := range w.Results {
			if r.TTL == driver.WriterTTL {
				s.markers.Add(1)
			}
		}
	}
	return s.Memory.Commit(ctx, b)
}

func (s *countingStore) CommitAll(ctx context.Context, b driver.Batch) error {
	time.Sleep(2 * time.Millisecond)
	s.batches.Add(1)
	for _, w := range b.Writes {
		s.results.Add(int64(len(w.Results)))
		s.promises.Add(int64(len(w.Promises)))
	}
	return s.Memory.CommitAll(ctx, b)
}

type (
	account struct{ Tax, Cents int }
	op      = entity.Op[account, int, int]
	view    = entity.ViewOp[account, int, int]
	script  = func(*account, entity.Ctx) (int, error)
)

// A market has customers and shops on three nodes. Their transactions run the scripts of a test.
type market struct {
	*troupetest.Cluster[context.Context]
	t                *testing.T
	db               *countingStore
	customers, shops *entity.Type[account]
	add, setTax      op
	cents, tax       view // the latter is optimistic, and adds its argument
	transact         map[*entity.Type[account]]op
	scripts          sync.Map
	lastScript       atomic.Int64
}

func onMarket(t *testing.T, shopType string, f func(*market), options ...entity.Option) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // lets commits end
		m := &market{t: t, db: &countingStore{Memory: store.NewMemory()}, transact: map[*entity.Type[account]]op{}}
		m.customers, m.shops = entity.Stored[account]("customer"), entity.Stored[account](shopType, options...)
		m.add = entity.Method(m.shops, "add", func(a *account, _ entity.Ctx, n int) (int, error) { a.Cents += n; return a.Cents, nil })
		m.setTax = entity.Method(m.shops, "set-tax", func(a *account, _ entity.Ctx, n int) (int, error) { a.Tax = n; return n, nil })
		m.cents = entity.View(m.shops, "cents", func(a *account, _ int) (int, error) { return a.Cents, nil })
		m.tax = entity.View(m.shops, "tax", func(a *account, n int) (int, error) { return a.Tax + n, nil }).Optimistic()
		for _, typ := range []*entity.Type[account]{m.customers, m.shops} {
			m.transact[typ] = entity.Transaction(typ, "script", func(a *account, c entity.Ctx, n int) (int, error) {
				f, _ := m.scripts.Load(n)
				return f.(script)(a, c)
			})
		}
		f(m)
	})
}

func (m *market) start(options ...troupetest.Option) {
	m.Cluster = troupetest.New(m.t, 3, func(n *troupe.Node) (context.Context, error) {
		return entity.Join(m.t.Context(), n, entity.Sharding{Shards: 12, Idle: 10 * time.Second}, m.customers, m.shops)
	}, append([]troupetest.Option{func(_ int, c *troupe.Config) { c.Store = m.db }}, options...)...)
	time.Sleep(3 * time.Second)
}

// register returns the argument with which a transaction runs f.
func (m *market) register(f script) int {
	n := int(m.lastScript.Add(1))
	m.scripts.Store(n, f)
	return n
}

func (m *market) run(customer any, f script) (int, error) {
	return m.transact[m.customers](m.t.Context(), m.customers.From(m.App(0)).WithTimeout(20*time.Second), fmt.Sprint(customer), m.register(f))
}

func (m *market) call(o op, shop string, n int) int {
	m.t.Helper()
	return m.ok(o(m.t.Context(), m.shops.From(m.App(0)), shop, n))
}

func (m *market) ok(n int, err error) int {
	m.t.Helper()
	if err != nil {
		m.t.Error(err)
	}
	return n
}

func (m *market) equal(what string, got, want any) {
	m.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		m.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// together returns how long n concurrent calls of f have taken.
func together(n int, f func(i int)) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { f(i) })
	}
	all.Wait()
	return time.Since(began)
}

// repeat calls f in n goroutines, and returns the calls a second.
func repeat(n int, d time.Duration, f func(i int)) float64 {
	var calls atomic.Int64
	end := time.Now().Add(d)
	took := together(n, func(i int) {
		for time.Now().Before(end) {
			f(i)
			calls.Add(1)
		}
	})
	return float64(calls.Load()) / took.Seconds()
}
