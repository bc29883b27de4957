//go:build unix

package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestMain(m *testing.M) {
	if os.Getenv(faulttest.NodeVariable) == "" {
		os.Exit(m.Run())
	}
	go func() { // ends with the test, however that ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	main()
}

// A bank is three processes, and the payments that they have acknowledged.
type bank struct {
	*faulttest.Cluster
	t       *testing.T
	balance [12]atomic.Int64
	events  [12]atomic.Int64
}

func newBank(t *testing.T, s faulttest.Setup, flags ...string) *bank {
	return newBankOf(t, os.Args[0], s, flags...)
}

func newBankOf(t *testing.T, program string, s faulttest.Setup, flags ...string) *bank {
	b := &bank{Cluster: faulttest.Start(t, program, s, flags...), t: t}
	for id := range b.balance {
		b.Probes = append(b.Probes, fmt.Sprint("/accounts/", id))
	}
	return b
}

func (b *bank) book(id int, amount int64) {
	b.balance[id].Add(amount)
	b.events[id].Add(1)
}

// pay makes random payments. It sends each twice and expects the same answer.
func (b *bank) pay(client int, ops []string, stop *atomic.Bool) {
	for n := 0; !stop.Load() && !b.t.Failed(); n++ {
		ids, amount, op := rand.Perm(len(b.balance)), 1+rand.Int64N(100), ops[rand.IntN(len(ops))]
		path, key, body := b.Probes[ids[0]]+"/"+op, fmt.Sprint(client, "-", n), fmt.Sprintf(`{"amount":%d,"to":"%d"}`, amount, ids[1])
		var first, again summary
		status := b.Request(path, key, body, &first)
		switch {
		case status == http.StatusConflict:
		case status != http.StatusOK:
			b.t.Errorf("%s: status %d", path, status)
		case op == "deposit":
			b.book(ids[0], amount)
		case op == "transfer" || op == "pay":
			b.book(ids[1], amount)
			fallthrough
		default:
			b.book(ids[0], -amount)
		}
		time.Sleep(100 * time.Millisecond)
		if b.Request(path, key, body, &again) != status || again != first {
			b.t.Errorf("%s with key %s: first %v, then %v", path, key, first, again)
		}
	}
}

// run makes payments during faults and a kill of all nodes, and then checks every balance.
func (b *bank) run(faults func(), ops ...string) {
	b.Recovered("start")
	var clients sync.WaitGroup
	var stop atomic.Bool
	for i := range 8 {
		clients.Go(func() { b.pay(i, ops, &stop) })
	}
	faults()
	b.Restart(syscall.SIGKILL, 0, 1, 2)
	stop.Store(true)
	clients.Wait()
	for id, path := range b.Probes {
		b.Eventually(func() error { // the last transfers may still be in an inbox
			var got summary
			if b.Request(path, "", "", &got); got.Balance != b.balance[id].Load() || got.Seq != b.events[id].Load() || got.Seq == 0 {
				return fmt.Errorf("account %d is %+v; acknowledged: balance %d, %d payments", id, got, b.balance[id].Load(), b.events[id].Load())
			}
			return nil
		})
	}
}

// checkStatement waits until an account's statement has each event of its journal once.
func (b *bank) checkStatement(id int) {
	var got summary
	b.Eventually(func() error {
		var page statement
		b.Request(fmt.Sprint(b.Probes[id], "/statement?after=", got.Seq), "", "", &page)
		for _, e := range page.Entries {
			if got.Seq, got.Balance = got.Seq+1, got.Balance+e.Amount; e.Seq != got.Seq || e.Balance != got.Balance {
				b.t.Fatalf("statement of %d has %+v, want %+v", id, e, got)
			}
		}
		if want := (summary{Balance: b.balance[id].Load(), Seq: b.events[id].Load()}); got != want {
			return fmt.Errorf("statement of %d ends at %+v, the account at %+v", id, got, want)
		}
		return nil
	})
}

func TestBalancesAreExactUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	faulttest.EachSetup(t, func(t *testing.T, s faulttest.Setup) {
		b := newBank(t, s)
		b.run(b.Faults, "deposit", "withdraw", "transfer", "pay")
		for id := range b.balance {
			b.checkStatement(id)
		}
	})
}
