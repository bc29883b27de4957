package storecopy

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// A Reader reads a stopped store on SQLite or PostgreSQL, which it never changes.
type Reader interface {
	// CheckStopped returns an error if a node is running.
	CheckStopped(context.Context) error
	// Count and Scan find no rows in a table that the source's schema is too old to have. Every table is counted
	// before any is scanned.
	Count(context.Context, Table) (int64, error)
	// Scan calls each for every row. Several scans may be under way, and each may take any time.
	Scan(ctx context.Context, s Scan, each func(Row) error) error
	// LastID returns the highest ID that a Serial table has generated, or 0.
	LastID(context.Context, Table) (int64, error)
	// CheckUnchanged ends the reading, and returns an error if the store was written since its tables were counted.
	CheckUnchanged(context.Context) error
	Close() error
}

// NodesAreRunning is the error of [Reader.CheckStopped]. The last of their registrations expires after left.
func NodesAreRunning(count int64, address string, left time.Duration) error {
	return fmt.Errorf("stop all nodes first: the source has %d, such as %s; if they have crashed, their registrations expire in %v",
		count, address, left.Truncate(time.Second)+time.Second)
}

// The steps of a [Move], in order.
const (
	Checked  = "checked"
	Copied   = "copied"
	Verified = "verified"
)

// A Move is a copy into a store with other tables, whose driver converts the rows.
type Move struct {
	From Reader
	// Timeout is how long a failing request to the target is repeated.
	Timeout time.Duration
	// Progress is called often, by one goroutine at a time.
	Progress func(step string, done, total int64)
	// Retrying is called before a request is repeated, perhaps by several goroutines.
	Retrying func(error)
}

// Counter returns a function to call for each row of a step.
func (m Move) Counter(step string, total int64) func() {
	return Copy{Progress: m.Progress}.counter(step, total)
}

// Inspect counts the source's rows, and then passes each to check, in the order of [Tables].
func (m Move) Inspect(ctx context.Context, check func(Fields) error) (Report, error) {
	report, err := countRows(ctx, m.From)
	if err != nil {
		return Report{}, err
	}
	if report.Rows == 0 { // every node leaves at least the row of its cluster
		return Report{}, errors.New("no node has used the source: check its URL and --schema")
	}
	tick := m.Counter(Checked, report.Rows)
	for _, t := range Tables {
		err := m.From.Scan(ctx, Scan{Table: t}, func(row Row) error {
			tick()
			return check(Fields{&t, row})
		})
		if err != nil {
			return Report{}, fmt.Errorf("check table %s: %w", t.Name, err)
		}
	}
	return report, nil
}
