package versus

import (
	"context"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

const (
	commitTime = 2 * time.Millisecond
	readTime   = 500 * time.Microsecond
	linkTime   = 250 * time.Microsecond // in each direction
)

type distantStore struct{ *store.Memory }

func (s distantStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(commitTime)
	return s.Memory.Commit(ctx, b)
}

func (s distantStore) CommitAll(ctx context.Context, b driver.Batch) error {
	time.Sleep(commitTime)
	return s.Memory.CommitAll(ctx, b)
}

func (s distantStore) Load(ctx context.Context, r driver.TypeID, q []driver.Query) ([]driver.History, error) {
	time.Sleep(readTime)
	return s.Memory.Load(ctx, r, q)
}

func (s distantStore) Results(ctx context.Context, r driver.TypeID, ids []driver.ResultQuery) ([]driver.Result, error) {
	time.Sleep(readTime)
	return s.Memory.Results(ctx, r, ids)
}

func (s distantStore) IndexRows(ctx context.Context, r driver.TypeID, q driver.IndexRange) ([]driver.IndexRow, error) {
	time.Sleep(readTime)
	return s.Memory.IndexRows(ctx, r, q)
}

// VirtualRate runs a style on three nodes and checks its data. The caller is in virtual time, where only waiting counts.
func (w Workload) VirtualRate(t *testing.T, style string) float64 {
	const nodes, length = 3, 1500 * time.Millisecond
	t.Cleanup(func() { time.Sleep(time.Minute) }) // lets commits end
	db := distantStore{store.NewMemory()}
	c := troupetest.New(t, nodes, func(n *troupe.Node) (System, error) { return w.OnTroupe(n, style) },
		func(_ int, c *troupe.Config) { c.Store, c.Roundtrip = db, false })
	time.Sleep(3 * time.Second)
	if err := c.App(0).Fill(); err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Second)
	for i := range nodes * nodes {
		c.Network().Delay(c.Address(i/nodes), c.Address(i%nodes), linkTime)
	}
	run := func(d time.Duration) Tally {
		return together(nodes, func(i int) Tally { return work(c.App(i), i, nodes, d) })
	}
	total := run(length / 5)
	measured := run(length)
	total.add(measured)
	measured.Counts["seconds"] = length.Seconds()
	t.Log(measured)
	time.Sleep(3 * time.Second) // for durable messages
	if err := c.App(0).Check(total); err != nil || total.Error != "" {
		t.Error(err, total.Error)
	}
	return measured.rate()
}
