//go:build acceptance && unix

package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// Under load, with a projection running, the cluster is upgraded and rolled back, each time with a full stop.
func TestAcceptanceUpgradeAndRollback(t *testing.T) {
	dir := os.Getenv("TROUPE_TEST_PREVIOUS")
	if dir == "" {
		t.Fatal("TROUPE_TEST_PREVIOUS is not set: run `make acceptance`")
	}
	released := filepath.Join(dir, "account")
	for _, placement := range []string{"coordinator", "ring"} {
		t.Run(placement, func(t *testing.T) {
			t.Parallel()
			s := faulttest.Setup{Store: "sqlite:" + filepath.Join(t.TempDir(), "db"), Placement: placement}
			if placement == "coordinator" {
				s.Store = postgrestest.New(t).URL()
			}
			b := newBankOf(t, released, s)
			b.run(func() {
				b.FullStop(os.Args[0], syscall.SIGTERM)
				b.payInTransactions()
				b.FullStop(released, syscall.SIGKILL)
			}, "deposit", "withdraw", "transfer", "transfer")
			for id := range b.balance {
				b.checkStatement(id)
			}
		})
	}
}

func TestAcceptanceEveryAuditHasTheSameSumInAnUpgradeAndARollback(t *testing.T) {
	dir := os.Getenv("TROUPE_TEST_PREVIOUS")
	if dir == "" {
		t.Fatal("TROUPE_TEST_PREVIOUS is not set: run `make acceptance`")
	}
	t.Parallel()
	released := filepath.Join(dir, "account")
	b := newBankOf(t, released, faulttest.Setup{Store: postgrestest.New(t).URL(), Placement: "coordinator"})
	b.auditDuring(
		func() { b.FullStop(os.Args[0], syscall.SIGKILL) },
		func() { b.FullStop(released, syscall.SIGTERM) },
	)
}

// payInTransactions changes every shard that has an account, for the released nodes to go on from there.
func (b *bank) payInTransactions() {
	b.Request("/accounts/sponsor/deposit", "funds", `{"amount":100}`, new(summary))
	for id := range b.balance {
		status := b.Request("/accounts/sponsor/pay", fmt.Sprint(id), fmt.Sprintf(`{"amount":1,"to":"%d"}`, id), new(summary))
		if status != http.StatusOK {
			b.t.Errorf("a payment to %d has the status %d", id, status)
		}
		b.book(id, 1)
	}
}
