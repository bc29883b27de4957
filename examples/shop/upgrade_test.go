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

// While customers buy, the cluster is upgraded from the previous release and rolled back, each time with a full stop.
func TestAcceptanceUpgradeAndRollback(t *testing.T) {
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
	t.Run("postgres/relayed", func(t *testing.T) {
		t.Parallel()
		upgradeAndRollBack(t, released, faulttest.Setup{Store: postgrestest.New(t).URL(), Placement: "coordinator", Relayed: true})
	})
}

func upgradeAndRollBack(t *testing.T, released string, s faulttest.Setup) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("\uFEFFa secret behind a byte order mark\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := openMarket(t, released, s, "-secret-file", secret)
	stop := m.startCustomers()
	keyed := deliveries{market: m}
	keyed.repeatAndAdd()
	m.FullStop(os.Args[0], syscall.SIGTERM)
	keyed.repeatAndAdd()
	// The order "held" is paid by this version, and refunded after the rollback.
	m.noRefund.Store(true)
	m.released.Store(true)
	m.Eventually(func() error { return m.attempted("refund", "held") })
	m.FullStop(released, syscall.SIGKILL)
	keyed.repeatAndAdd()
	stop()
	m.noRefund.Store(false)
	m.Eventually(m.allEnded)
	m.audit()
}

// deliveries are requests with idempotency keys. Each is repeated after the upgrade and after the rollback.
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
