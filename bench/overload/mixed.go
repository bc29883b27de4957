package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// orderCounts are the runs that the service has begun and finished.
type orderCounts struct{ Started, Finished uint64 }

func (t *target) startOrder() error { return t.post(fmt.Sprint("/orders/", rand.Uint64())) }

func (t *target) completeOrder() error { return t.post(fmt.Sprint("/complete/", rand.Uint64())) }

func (t *target) countOrders(ctx context.Context) (sum orderCounts, _ error) {
	for _, address := range t.addresses {
		c, err := countOrdersAt(ctx, address)
		if err != nil {
			return sum, err
		}
		sum = orderCounts{sum.Started + c.Started, sum.Finished + c.Finished}
	}
	return sum, nil
}

func countOrdersAt(ctx context.Context, address string) (c orderCounts, _ error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/counts", http.NoBody)
	if err != nil {
		return c, err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return c, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&c)
	return c, err
}

// A mixedLoad has deposits and orders, which each make half of the database's work.
type mixedLoad struct {
	to                     *target
	maxDeposits, maxOrders float64 // a second, for either alone
	deposited              atomic.Int64
	unfinished             float64 // the most runs at any time
}

func (m *mixedLoad) deposit() error {
	err := m.to.deposit()
	if err == nil {
		m.deposited.Add(1)
	}
	return err
}

// done returns the useful work so far, in seconds of the database's capacity.
func (m *mixedLoad) done(ctx context.Context) (float64, error) {
	c, err := m.to.countOrders(ctx)
	m.unfinished = max(m.unfinished, float64(c.Started)-float64(c.Finished))
	return float64(m.deposited.Load())/m.maxDeposits + float64(c.Finished)/m.maxOrders, err
}

// offer returns the useful part of the capacity under a multiple of it.
func (m *mixedLoad) offer(ctx context.Context, factor float64, length time.Duration) (useful float64, _ error) {
	before, err := m.done(ctx)
	after, began := before, time.Now()
	var callers sync.WaitGroup
	defer callers.Wait()
	callers.Go(func() { offer(m.deposit, factor/2*m.maxDeposits, length, 0) })
	callers.Go(func() { offer(m.to.startOrder, factor/2*m.maxOrders, length, 0) })
	for err == nil && time.Since(began) < length {
		time.Sleep(min(time.Second, length-time.Since(began)))
		after, err = m.done(ctx)
	}
	return (after - before) / time.Since(began).Seconds(), err
}

// A mixedSetup is the service and the database that get a [mixedLoad].
type mixedSetup struct {
	service string
	nodes   int
	perRow  time.Duration
}

// measureMixed overloads Troupe with deposits and orders for some time, and checks the targets.
func measureMixed(ctx context.Context, setup mixedSetup, length time.Duration) error {
	db, err := postgrestest.Start()
	if err != nil {
		return err
	}
	defer db.Close()
	to, stop, err := startNodes(ctx, setup.service, db.URL(), setup.nodes)
	if err != nil {
		return err
	}
	defer stop()
	to.client.Timeout = time.Minute              // on a slow database, even these few callers wait long
	capacityFor(to.completeOrder, 3*time.Second) // places the shards, and opens connections
	if err := limitDatabase(ctx, db.URL(), setup.perRow, "troupe.journal_results", "troupe.journal_events", "troupe.journal_snapshots"); err != nil {
		return err
	}
	m := &mixedLoad{to: to, maxDeposits: capacityFor(to.deposit, 4*time.Second)}
	m.maxOrders = capacityFor(to.completeOrder, 8*time.Second)
	to.client.Timeout = patience
	if m.maxDeposits == 0 || m.maxOrders == 0 {
		return errors.New("the service does no work")
	}
	var useful [4]float64
	factors := [...]float64{0.7, 3, 0.7, 0.7}
	for i, lasts := range [...]time.Duration{length / 6, length, length / 2, length / 2} {
		useful[i], err = m.offer(ctx, factors[i], lasts)
		if err != nil {
			return err
		}
	}
	during, after, backlog := useful[1], useful[3], m.unfinished/m.maxOrders
	fmt.Printf("\n| Database | Capacity | Useful at three times that | Most unfinished runs | Useful from %v afterwards, of 0.7 offered |\n|---|--:|--:|--:|--:|\n", length/2)
	fmt.Printf("| PostgreSQL | %.0f deposits or %.1f orders a second | %.2f | %.0f s of work | %.2f |\n", m.maxDeposits, m.maxOrders, during, backlog, after)
	if during < 0.55 || backlog > 30 || after < 0.65 {
		return errors.New("want at least 0.55, at most 30 s, and at least 0.65")
	}
	return nil
}
