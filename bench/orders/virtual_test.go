package main

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

const (
	commitTime = 2 * time.Millisecond
	readTime   = 500 * time.Microsecond
	linkTime   = 250 * time.Microsecond // in each direction
)

type distantStore struct{ *store.Memory }

func (s distantStore) Commit(ctx context.Context, b store.Batch) error {
	time.Sleep(commitTime)
	return s.Memory.Commit(ctx, b)
}

func (s distantStore) CommitAll(ctx context.Context, b store.Batch) error {
	time.Sleep(commitTime)
	return s.Memory.CommitAll(ctx, b)
}

func (s distantStore) Load(ctx context.Context, r store.Ring, q []store.Query) ([]store.History, error) {
	time.Sleep(readTime)
	return s.Memory.Load(ctx, r, q)
}

func (s distantStore) Results(ctx context.Context, r store.Ring, ids []store.CommandID) ([]store.Result, error) {
	time.Sleep(readTime)
	return s.Memory.Results(ctx, r, ids)
}

func (s distantStore) IndexRows(ctx context.Context, r store.Ring, q store.IndexRange) ([]store.IndexRow, error) {
	time.Sleep(readTime)
	return s.Memory.IndexRows(ctx, r, q)
}

// virtualRate runs the workload on three nodes in virtual time, where only waiting counts.
func virtualRate(t *testing.T, how style) float64 {
	const nodes = 3
	t.Cleanup(func() { time.Sleep(time.Minute) }) // lets commits end
	db := distantStore{store.NewMemory()}
	c := troupetest.New(t, nodes, func(n *troupe.Node) (*onTroupe, error) { return join(n, how) },
		func(_ int, c *troupe.Config) { c.Store, c.Roundtrip = db, false })
	time.Sleep(3 * time.Second)
	if err := c.App(0).fill(initial()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Second)
	for i := range nodes * nodes {
		c.Network().Delay(c.Address(i/nodes), c.Address(i%nodes), linkTime)
	}
	run := func(d time.Duration) (sum tally) {
		var all sync.WaitGroup
		var tallies [nodes]tally
		for i := range tallies {
			all.Go(func() { tallies[i] = work(c.App(i), i, nodes, d) })
		}
		all.Wait()
		for _, one := range tallies {
			sum.add(one)
		}
		sum.Counts["seconds"] = d.Seconds()
		return sum
	}
	total := run(300 * time.Millisecond)
	measured := run(1500 * time.Millisecond)
	total.add(measured)
	t.Log(measured)
	all, err := c.App(0).dump()
	if err := errors.Join(err, check(all, total.Counts)); err != nil || total.Error != "" {
		t.Error(err, total.Error)
	}
	return measured.rate()
}

func TestRateInVirtualTime(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, name := range []string{"plain", "renamed"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rate := virtualRate(t, styleOf(name))
				if rate < 1800 {
					t.Errorf("%.0f transactions a second, want at least 1,800", rate)
				}
			})
		})
	}
}
