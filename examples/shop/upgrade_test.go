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

// While customers buy, the nodes of 0.3.0 are replaced one by one and then put back.
func TestAcceptanceRollingUpgradeAndRollback(t *testing.T) {
	dir := os.Getenv("TROUPE_RELEASED")
	if dir == "" {
		t.Fatal("TROUPE_RELEASED is not set: run `make acceptance`")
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

func upgradeAndRollBack(t *testing.T, released string, s faulttest.Setup) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("\uFEFF0.3.0 takes the mark for part of this secret\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := openMarket(t, released, s, "-secret-file", secret)
	stop := m.startCustomers()
	for i := range 3 {
		m.Replace(i, os.Args[0], syscall.SIGTERM)
	}
	// The order "held" is paid by this version, and refunded after the rollback.
	m.noRefund.Store(true)
	m.released.Store(true)
	m.Eventually(func() error { return m.attempted("refund", "held") })
	m.Replace(0, released, syscall.SIGKILL)
	m.Replace(1, released, syscall.SIGTERM)
	m.Replace(2, released, syscall.SIGTERM)
	stop()
	m.noRefund.Store(false)
	m.Eventually(m.allEnded)
	m.audit()
}

func (m *market) attempted(action, order string) error {
	if keys, _ := m.bank.saw(action, order); keys == 0 {
		return fmt.Errorf("the bank has no %s of %s", action, order)
	}
	return nil
}
