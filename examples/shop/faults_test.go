//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/workflow"
)

// nextBuild is the name under which the test's program has a checkout with an added step.
const nextBuild = "shop-next"

func TestMain(m *testing.M) {
	if os.Getenv(faulttest.NodeVariable) == "" {
		os.Exit(m.Run())
	}
	go func() { // ends with the test, however that ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	if err := faulttest.OpenBridges(); err != nil {
		panic(err)
	}
	if filepath.Base(os.Args[0]) != nextBuild {
		main()
		return
	}
	s := new(shop)
	service := s.service()
	service.Start = start(func(w workflow.Ctx, o Order) (none entity.None, _ error) {
		if w.Version() > checkoutVersion {
			if err := s.pay(w, "screen"); err != nil {
				return none, err
			}
		}
		return s.checkout(w, o)
	}, checkoutVersion+1, new(checkoutVersion+1))
	app.Main(service)
}

// flaky refuses a request, drops its connection or answers slowly.
func (m *market) flaky(w http.ResponseWriter, what string, attempt int) bool {
	switch n := rand.IntN(10); {
	case what == "charge held" && !m.released.Load(), what == "refund held" && m.noRefund.Load(), n < 2 && attempt <= 4:
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	case n < 3 && attempt <= 4:
		panic(http.ErrAbortHandler)
	case n < 5:
		time.Sleep(rand.N(time.Second))
	}
	return false
}

// placed is an order that the shop has accepted.
type placed struct {
	id        string
	items     map[string]int64
	confirmed bool
}

// A market is three shop processes, their payment service and their customers.
type market struct {
	*faulttest.Cluster
	t        *testing.T
	bank     *bank
	stock    map[string]int64 // as added
	released atomic.Bool      // the charge of the order "held" may succeed
	noRefund atomic.Bool      // its refund fails

	mu     sync.Mutex
	orders []placed
}

// openMarket starts the shops, adds their stock and places the order "held", which stays open.
func openMarket(t *testing.T, program string, s faulttest.Setup, flags ...string) *market {
	m := &market{t: t, stock: map[string]int64{"a0": 9000, "a1": 9000, "a2": 9000, "b": 9000, "scarce": 20}}
	m.bank = newBank(t, m.flaky)
	s.Service = m.bank.Listener.Addr().String()
	m.Cluster = faulttest.Start(t, program, s, append(flags, "-payments", m.bank.URL, "-confirm-within", "3s")...)
	for sku, count := range m.stock {
		m.Probes = append(m.Probes, "/stock/"+sku)
		m.post("/stock/"+sku+"/add", "first", fmt.Sprintf(`{"count":%d}`, count), http.StatusOK)
	}
	m.post("/orders/held", "", `{"items":{"b":1}}`, http.StatusAccepted)
	m.orders = append(m.orders, placed{id: "held", items: map[string]int64{"b": 1}})
	m.Recovered("start")
	return m
}

func (m *market) startCustomers() (stop func()) {
	var buying sync.WaitGroup
	var stopped atomic.Bool
	for i := range customers {
		buying.Go(func() { m.buy(i, &stopped) })
	}
	return func() {
		stopped.Store(true)
		buying.Wait()
	}
}

func (m *market) post(path, key, body string, want int) {
	if status := m.Request(path, key, body, new(struct{})); status != want {
		m.t.Errorf("%s: status %d", path, status)
	}
}

const customers = 6

// buy places orders until stop is set. It sends each twice, and confirms most.
func (m *market) buy(customer int, stop *atomic.Bool) {
	for n := 0; n < manage.MaxRunCount/customers && !stop.Load() && !m.t.Failed(); n++ {
		first, second := fmt.Sprint("a", rand.IntN(3)), []string{"b", "scarce"}[rand.IntN(2)]
		o := placed{fmt.Sprint(customer, "-", n), map[string]int64{first: 1 + rand.Int64N(3), second: 1 + rand.Int64N(3)}, rand.IntN(3) > 0}
		if rand.IntN(5) == 0 {
			o.id += "-declined"
		}
		for range 2 {
			m.post("/orders/"+o.id, "", fmt.Sprintf(`{"items":{%q:%d,%q:%d}}`, first, o.items[first], second, o.items[second]), http.StatusAccepted)
			time.Sleep(rand.N(400 * time.Millisecond))
		}
		if o.confirmed {
			m.post("/orders/"+o.id+"/confirm", "", "{}", http.StatusAccepted)
		}
		m.mu.Lock()
		m.orders = append(m.orders, o)
		m.mu.Unlock()
	}
}

func TestOrdersEndCorrectlyUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	faulttest.EachStore(t, "coordinator", func(t *testing.T, s faulttest.Setup) {
		openMarket(t, os.Args[0], s).buyUnderFaults()
	})
}

func (m *market) linkNextBuild() string {
	next := filepath.Join(m.t.TempDir(), nextBuild)
	program, err := os.Executable()
	if err != nil || os.Symlink(program, next) != nil {
		m.t.Fatal("cannot link the next build", err)
	}
	return next
}

// buyUnderFaults includes a rolling upgrade to the next build. Pinned nodes get that build after the
// faults, because they do not execute the runs of its version.
func (m *market) buyUnderFaults(pinned ...int) {
	next := m.linkNextBuild()
	stop := m.startCustomers()
	m.FaultsWithUpgrade(next)
	stop()
	for _, node := range pinned {
		m.Pin(node, next)
	}
	m.Probes = nil // from here on, no request wakes an order or its stock
	m.Restart(syscall.SIGKILL, 0, 1, 2)
	m.released.Store(true)
	m.Eventually(m.allEnded)
	m.audit()
	if !slices.ContainsFunc(m.orders, func(o placed) bool { return m.bank.before("screen "+o.id, "charge "+o.id) }) {
		m.t.Error("want orders that began on the next build")
	}
	screenings, _ := m.bank.saw("screen", "held")
	if _, paid := m.bank.saw("charge", "held"); !paid || screenings > 0 {
		m.t.Errorf("the order that ran on both builds: paid: %t; screened %d times, want 0", paid, screenings)
	}
}

// before reports whether two requests have arrived in this order.
func (b *bank) before(first, second string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.arrived, first)
	return i >= 0 && i < slices.Index(b.arrived, second)
}

// allEnded reads the lists of runs, which activates none.
func (m *market) allEnded() error {
	_, address := m.Addresses(0)
	response, err := (&http.Client{Timeout: 10 * time.Second}).Get("http://" + address + "/workflows")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var got manage.Workflows
	if err := json.NewDecoder(response.Body).Decode(&got); err != nil || len(got.Workflows) != 1 {
		return fmt.Errorf("/workflows: %s, %v", response.Status, got)
	}
	if runs := got.Workflows[0].Runs; runs[workflow.Succeeded]+runs[workflow.Failed] != len(m.orders) {
		return fmt.Errorf("%d orders were accepted, and the runs are %v", len(m.orders), runs)
	}
	return nil
}

// audit compares each order with the payment service, and the stock with the confirmed orders.
func (m *market) audit() {
	outcomes := map[string]int{}
	for _, o := range m.orders {
		var got OrderStatus
		m.Request("/orders/"+o.id, "", "", &got)
		chargeKeys, paid := m.bank.saw("charge", o.id)
		refundKeys, refunded := m.bank.saw("refund", o.id)
		ok := chargeKeys <= 1 && refundKeys <= 1
		if got.Status == "confirmed" {
			ok = ok && o.confirmed && paid && refundKeys == 0
			for sku, count := range o.items {
				m.stock[sku] -= count
			}
		} else {
			ok = ok && got.Status == "cancelled" && paid == refunded && refunded == (refundKeys == 1) && (chargeKeys == 0 || paid != declines(o.id))
		}
		if !ok {
			m.t.Errorf("%+v is %q; paid: %t under %d keys; refunded: %t under %d keys", o, got.Status, paid, chargeKeys, refunded, refundKeys)
		}
		outcomes[fmt.Sprintf("%s, charges %d, refunds %d", got.Status, chargeKeys, refundKeys)]++
	}
	for sku, want := range m.stock {
		var got Level
		if m.Request("/stock/"+sku, "", "", &got); got.Available != want || want < 0 {
			m.t.Errorf("%s: %d are available, want %d", sku, got.Available, want)
		}
	}
	m.t.Logf("%d orders: %v", len(m.orders), outcomes)
	if len(outcomes) != 4 {
		m.t.Error("want orders that are confirmed, short of stock, declined and refunded")
	}
}
