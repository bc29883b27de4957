package ringcalls

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/store/driver"
)

// A Table is one call of driver.Locks.Table. The driver appends the ring's rows in any order.
type Table struct {
	Ring   driver.TypeID
	Leases []driver.LiveRingLease
	Locks  []driver.Lock

	err error
}

// Tables combines the reads of one store.
type Tables struct {
	queue Queue[*Table]
	rows  syncmap.Map // of each ring's last read
}

// maxRows keeps a read well within the timeout of its callers.
const maxRows = 50_000

// NewTables returns Tables that fill each batch with one call of read.
func NewTables(read func(context.Context, []*Table) error) *Tables {
	run := func(ctx context.Context, tables []*Table) {
		err := read(ctx, tables)
		for _, t := range tables {
			t.err = err
		}
	}
	return &Tables{queue: Queue[*Table]{Run: run, Max: maxRows}}
}

// Read returns a ring's live leases and their locks, from a request that begins after the call.
func (ts *Tables) Read(ctx context.Context, r driver.TypeID) ([]driver.LiveRingLease, []driver.Lock, error) {
	t := &Table{Ring: r}
	last, _ := ts.rows.Load(r)
	rows, _ := last.(int)
	if err := ts.queue.Do(ctx, r, t, 1+rows); err != nil {
		return nil, nil, err
	}
	if t.err != nil {
		return nil, nil, t.err
	}
	ts.rows.Store(r, len(t.Leases)+len(t.Locks))
	leases, locks := driver.LiveTable(t.Leases, t.Locks)
	return leases, locks, nil
}
