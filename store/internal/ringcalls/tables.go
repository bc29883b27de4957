package ringcalls

import (
	"context"

	"github.com/troupe-go/troupe/store"
)

// A Table is one call of store.Locks.Table. The driver appends the ring's rows in any order.
type Table struct {
	Ring   store.Ring
	Leases []store.TakenSeat
	Locks  []store.Lock

	err error
}

// Tables combines the reads of one store.
type Tables struct{ queue Queue[*Table] }

// NewTables returns Tables that fill each batch with one call of read.
func NewTables(read func(context.Context, []*Table) error) *Tables {
	run := func(ctx context.Context, tables []*Table) {
		err := read(ctx, tables)
		for _, t := range tables {
			t.err = err
		}
	}
	return &Tables{Queue[*Table]{Run: run, Max: 1024}}
}

// Read returns a ring's live leases and their locks, from a request that begins after the call.
func (ts *Tables) Read(ctx context.Context, r store.Ring) ([]store.TakenSeat, []store.Lock, error) {
	t := &Table{Ring: r}
	if err := ts.queue.Do(ctx, r, t); err != nil {
		return nil, nil, err
	}
	if t.err != nil {
		return nil, nil, t.err
	}
	leases, locks := store.Seated(t.Leases, t.Locks)
	return leases, locks, nil
}
