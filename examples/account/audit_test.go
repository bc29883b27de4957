//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// withStandby returns the address of two servers, and a function that crashes the primary and promotes the other.
func withStandby(t *testing.T) (url string, failOver func()) {
	check := func(_ any, err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	connect := func(s *postgrestest.Server) *pgx.Conn {
		conn, err := pgx.Connect(t.Context(), s.URL())
		check(nil, err)
		t.Cleanup(func() { conn.Close(context.Background()) })
		return conn
	}
	server := pgtest.New(t)
	primary, standby := connect(server), connect(server.Standby(t))
	check(primary.Exec(t.Context(), `ALTER SYSTEM SET synchronous_standby_names = '*'`))
	check(primary.Exec(t.Context(), `SELECT pg_reload_conf()`))
	url = fmt.Sprintf("postgres:///postgres?host=%s,%s&port=5432&user=postgres", primary.Config().Host, standby.Config().Host)
	return url, func() {
		var state string
		err := primary.QueryRow(t.Context(), `SELECT sync_state FROM pg_stat_replication`).Scan(&state)
		err = errors.Join(err, server.Close())
		_, failed := standby.Exec(t.Context(), `SELECT pg_promote()`)
		if err = errors.Join(err, failed); err != nil || state != "sync" {
			t.Errorf("failover to a standby in the state %q: %v", state, err)
		}
	}
}

func TestEveryAuditHasTheSameSumUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	t.Parallel()
	url, failOver := withStandby(t)
	b := newBank(t, faulttest.Setup{Store: url, Placement: "coordinator"})
	b.auditDuring(
		func() { b.Restart(syscall.SIGKILL, 0) },
		func() { b.Freeze(1, func() {}) },
		func() { failOver(); b.Recovered("failover") },
		func() { b.Freeze(2, func() {}) },
	)
}

// auditDuring makes payments and audits as transactions, while one fault follows another.
func (b *bank) auditDuring(faults ...func()) {
	t := b.t
	b.Recovered("start")
	path := b.Probes[5] + "/audit?"
	for id, account := range b.Probes {
		b.Request(account+"/deposit", "opening", `{"amount":500}`, new(summary))
		b.book(id, 500)
		path += fmt.Sprint("&with=", id)
	}
	var audits atomic.Int64
	var stop atomic.Bool
	var auditor sync.WaitGroup
	auditor.Go(func() {
		for ; !stop.Load() && !t.Failed(); time.Sleep(100 * time.Millisecond) {
			var balances map[string]int
			status, sum := b.Request(path, "", "", &balances), 0
			for _, balance := range balances {
				sum += balance
			}
			if status != http.StatusOK || sum != 500*len(b.Probes) {
				t.Errorf("an audit has the status %d and the balances %v", status, balances)
			}
			audits.Add(1)
		}
	})
	defer auditor.Wait()
	defer stop.Store(true)
	b.run(func() {
		for _, fault := range faults {
			fault()
			before := audits.Load()
			b.Eventually(func() error {
				if audits.Load() < before+3 {
					return errors.New("the audits have stopped")
				}
				return nil
			})
		}
	}, "pay")
	for id := range b.balance {
		b.checkStatement(id)
	}
	t.Logf("%d audits; account 0 has %d events", audits.Load(), b.events[0].Load())
}
