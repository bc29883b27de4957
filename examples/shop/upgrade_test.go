//go:build acceptance && unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// While customers buy, the nodes of the previous release are replaced one by one and then put back.
func TestAcceptanceRollingUpgradeAndRollback(t *testing.T) {
	dir := os.Getenv("TROUPE_TEST_PREVIOUS")
	if dir == "" {
		t.Fatal("TROUPE_TEST_PREVIOUS is not set: run `make acceptance`")
	}
	released := filepath.Join(dir, "shop")
	t.Run("sqlite/ring", func(t *testing.T) {
		t.Parallel()
		upgradeAndRollBack(t, released, faulttest.Setup{Store: "sqlite:" + filepath.Join(t.TempDir(), "db"), Placement: "ring"})
	})
	t.Run("postgres/coordinator", func(t *testing.T) {
		t.Parallel()
		upgradeAndRollBack(t, released, faulttest.Setup{Store: postgrestest.New(t).URL(), Placement: "coordinator"})
	})
}

func TestMixedLinksThroughTheDatabaseSurviveAnUpgradeAndARollback(t *testing.T) {
	released := filepath.Join(os.Getenv("MIXED_PROGRAMS"), "released", "shop")
	upgradeAndRollBack(t, released, faulttest.Setup{Store: postgrestest.New(t).URL(), Placement: "coordinator", Relayed: true})
}

// TestMixedOrdersEndCorrectlyUnderFaults is the fault test with one released node: the one that is killed,
// the one that is paused, or the third.
func TestMixedOrdersEndCorrectlyUnderFaults(t *testing.T) {
	dir := os.Getenv("MIXED_PROGRAMS")
	if dir == "" {
		t.Fatal("MIXED_PROGRAMS is not set: run `make mixed`")
	}
	for node, name := range []string{"killed", "paused", "third"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := postgrestest.New(t)
			m := openMarket(t, os.Args[0], faulttest.Setup{Store: server.URL(), Placement: "coordinator", Restart: server.Restart})
			m.Pin(node, filepath.Join(dir, "released", "shop"))
			m.buyUnderFaults(node)
		})
	}
}

func upgradeAndRollBack(t *testing.T, released string, s faulttest.Setup) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("\uFEFFa secret behind a byte order mark\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := openMarket(t, released, s, "-secret-file", secret)
	stop := m.startCustomers()
	keyed := deliveries{market: m}
	for i := range 3 {
		keyed.repeatAndAdd()
		m.Replace(i, os.Args[0], syscall.SIGTERM)
	}
	keyed.repeatAndAdd()
	// The order "held" is paid by this version, and refunded after the rollback.
	m.noRefund.Store(true)
	m.released.Store(true)
	m.Eventually(func() error { return m.attempted("refund", "held") })
	m.Replace(0, released, syscall.SIGKILL)
	m.Replace(1, released, syscall.SIGTERM)
	m.Replace(2, released, syscall.SIGTERM)
	keyed.repeatAndAdd()
	stop()
	m.noRefund.Store(false)
	m.Eventually(m.allEnded)
	m.audit()
}

// deliveries are requests with idempotency keys. Each is repeated through the nodes of both versions, and
// its SKU is hosted by either.
type deliveries struct {
	*market
	sent []delivery
}

type delivery struct{ sku, key string }

// repeatAndAdd sends new deliveries through each node, and then all so far through all nodes.
func (d *deliveries) repeatAndAdd() {
	for node := range 3 {
		for _, key := range []string{`k`, `"k"`, `"k"`, `"a\"b"`} {
			next := delivery{fmt.Sprint("keyed", len(d.sent)), key}
			d.sent, d.stock[next.sku] = append(d.sent, next), 1
			d.send(node, next)
		}
	}
	for _, earlier := range d.sent {
		for node := range 3 {
			d.send(node, earlier)
		}
	}
}

func (d *deliveries) send(node int, one delivery) {
	var got Level
	status := d.RequestVia(node, "/stock/"+one.sku+"/add", one.key, `{"count":1}`, &got)
	if got.Available != 1 {
		d.t.Errorf("%+v through node %d: status %d with %d available, want 1", one, node, status, got.Available)
	}
}

func (m *market) attempted(action, order string) error {
	if keys, _ := m.bank.saw(action, order); keys == 0 {
		return fmt.Errorf("the bank has no %s of %s", action, order)
	}
	return nil
}
