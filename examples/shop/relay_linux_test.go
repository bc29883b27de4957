//go:build full || acceptance

package main

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

func TestIsolatedShopsKeepEveryOrder(t *testing.T) {
	tier.Need(t, tier.Faults)
	server := postgrestest.New(t)
	setup := faulttest.Setup{Store: server.PgBouncer(t, "transaction"), Placement: "coordinator", Isolated: true}
	m := openMarket(t, os.Args[0], setup, "-grace-period", "10s")
	stop := m.startCustomers()
	next := m.linkNextBuild()
	for i := range 3 {
		m.Replace(i, next, syscall.SIGTERM)
	}
	m.Restart(syscall.SIGKILL, 0)

	before := m.PIDs()
	if err := syscall.Kill(server.PID(), syscall.SIGQUIT); err != nil {
		t.Error(err)
	}
	time.Sleep(30 * time.Second)
	if err := server.Restart(); err != nil {
		t.Error(err)
	}
	m.Recovered("30 s without the database")
	time.Sleep(15 * time.Second) // long enough for an eviction or a downing decision
	stop()
	m.released.Store(true)
	m.Eventually(m.allEnded)
	m.audit()
	if after := m.PIDs(); after != before {
		t.Errorf("the outage has ended a node: the processes were %v, and are %v", before, after)
	}
}
