// Package storecopy copies the store of a stopped cluster from SQLite to PostgreSQL, row by row, and reads
// either for a [Move] to Cassandra. See docs/design/changing-data.md.
package storecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// A Source is a snapshot of a store, whose other tables stay behind.
type Source interface {
	Reader
	// CheckIdle returns an error if a node is running, or if work would be lost or repeated without
	// the tables that are not copied.
	CheckIdle(context.Context) error
	// OtherTables returns the tables that are not the store's.
	OtherTables(context.Context) ([]string, error)
	// Read is Scan in any order.
	Read(ctx context.Context, t Table, each func(Row) error) error
}

// A Target is a transaction in the new store.
type Target interface {
	// Begin returns a table that has rows, if there is one; then only Read and Commit may follow.
	// Otherwise it creates the tables, and no node can open them until a Commit has succeeded.
	Begin(context.Context) (occupied string, err error)
	Write(context.Context, Table, []Row) error
	SetLastID(context.Context, Table, int64) error
	Read(ctx context.Context, t Table, each func(Row) error) error
	Commit(context.Context) error
	// Close discards what was not committed.
	Close() error
}

// The limits of one write, and so of the memory that a copy needs. One row may exceed batchBytes.
const (
	batchRows  = 8192
	batchBytes = 4 << 20
)

// A Copy moves a store.
type Copy struct {
	From Source
	To   Target
	// Progress is called often, with the rows of all tables that are "copied", "verified" or "compared".
	Progress func(step string, done, total int64)
}

// A Report describes a complete copy.
type Report struct {
	Rows     int64            `json:"rows"`
	Tables   map[string]int64 `json:"tables"`   // the rows of each
	Repeated bool             `json:"repeated"` // the target had exactly these rows already
	Left     []Left           `json:"left"`
	// NeedsRelease, if set, is the oldest release that can open the target.
	NeedsRelease string `json:"needs_release,omitempty"`
}

// Run makes the copy, or confirms an earlier one.
func (c Copy) Run(ctx context.Context) (Report, error) {
	report, err := c.inspect(ctx)
	if err != nil {
		return Report{}, err
	}
	occupied, err := c.To.Begin(ctx)
	if err != nil {
		return Report{}, fmt.Errorf("prepare the target: %w", err)
	}
	if occupied != "" {
		report.Repeated = true
		return report, c.confirm(ctx, report, occupied)
	}
	if err := c.transfer(ctx, report); err != nil {
		return Report{}, fmt.Errorf("%w; nodes refuse the target until a copy is complete, and the command is safe to repeat", err)
	}
	return report, nil
}

func (c Copy) inspect(ctx context.Context) (Report, error) {
	if err := c.From.CheckIdle(ctx); err != nil {
		return Report{}, err
	}
	others, err := c.From.OtherTables(ctx)
	if err != nil {
		return Report{}, fmt.Errorf("list the source's tables: %w", err)
	}
	report, err := countRows(ctx, c.From)
	for _, name := range others {
		report.Left = append(report.Left, leftOf(name))
	}
	return report, err
}

func countRows(ctx context.Context, from Reader) (Report, error) {
	report := Report{Tables: map[string]int64{}, Left: []Left{}}
	for _, t := range Tables {
		n, err := from.Count(ctx, t)
		if err != nil {
			return Report{}, fmt.Errorf("count the source's rows of %s: %w", t.Name, err)
		}
		report.Tables[t.Name] = n
		report.Rows += n
	}
	return report, nil
}

func (c Copy) transfer(ctx context.Context, report Report) error {
	written, err := c.writeAll(ctx, report)
	if err == nil {
		err = c.verify(ctx, written, report.Rows)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", context.Cause(ctx))
	}
	// A write to the source comes first, because it can cause any other error.
	if err := cmp.Or(c.From.CheckUnchanged(ctx), err); err != nil {
		return err
	}
	if err := c.To.Commit(ctx); err != nil {
		return fmt.Errorf("the commit may or may not have succeeded: %w", err)
	}
	return nil
}

func (c Copy) writeAll(ctx context.Context, report Report) ([]Digest, error) {
	written, tick := make([]Digest, len(Tables)), c.counter("copied", report.Rows)
	for i, t := range Tables {
		var err error
		written[i], err = c.write(ctx, t, tick)
		if err == nil && written[i].Rows != report.Tables[t.Name] {
			err = fmt.Errorf("the file is damaged: it counts %d rows and returns %d", report.Tables[t.Name], written[i].Rows)
		}
		if err == nil && t.Serial {
			err = c.continueIDs(ctx, t)
		}
		if err != nil {
			return nil, fmt.Errorf("copy table %s: %w", t.Name, err)
		}
	}
	return written, nil
}

func (c Copy) write(ctx context.Context, t Table, tick func()) (d Digest, err error) {
	var batch []Row
	var encoded []byte
	size := 0
	err = c.From.Read(ctx, t, func(row Row) error {
		if err := checkText(t, row); err != nil {
			return err
		}
		tick()
		encoded = appendRow(encoded[:0], t, row)
		d.Add(encoded)
		batch, size = append(batch, row), size+len(encoded)
		if len(batch) < batchRows && size < batchBytes {
			return nil
		}
		full := batch
		batch, size = nil, 0
		return c.To.Write(ctx, t, full)
	})
	if err == nil && len(batch) > 0 {
		err = c.To.Write(ctx, t, batch)
	}
	return d, err
}

func (c Copy) continueIDs(ctx context.Context, t Table) error {
	last, err := c.From.LastID(ctx, t)
	if err != nil {
		return err
	}
	return c.To.SetLastID(ctx, t, last)
}

// verify reads everything back.
func (c Copy) verify(ctx context.Context, written []Digest, total int64) error {
	tick := c.counter("verified", total)
	for i, t := range Tables {
		found, err := digestOf(ctx, c.To.Read, t, tick)
		if err == nil && found != written[i] {
			err = fmt.Errorf("its %d rows differ from the %d that were written: look for a trigger or a policy on it", found.Rows, written[i].Rows)
		}
		if err != nil {
			return fmt.Errorf("verify table %s: %w", t.Name, err)
		}
	}
	return nil
}

var errDifferent = errors.New("it differs from the source")

// confirm succeeds if a target that has rows has exactly those of the source, as after a copy that
// was killed just after its commit.
func (c Copy) confirm(ctx context.Context, report Report, occupied string) error {
	tick := c.counter("compared", 2*report.Rows)
	for _, t := range Tables {
		err := c.compare(ctx, t, report.Tables[t.Name], tick)
		if errors.Is(err, errDifferent) {
			return fmt.Errorf("the target is not empty, and its table %s differs from the source's. Nothing was changed. "+
				"If nodes have run on the target since an earlier copy, it has the newer data; otherwise use a new database or schema", t.Name)
		} else if err != nil {
			return fmt.Errorf("the target is not empty: table %s has rows. Nothing was changed. Compare table %s with the source's: %w", occupied, t.Name, err)
		}
	}
	if err := c.From.CheckUnchanged(ctx); err != nil {
		return err
	}
	return c.To.Commit(ctx)
}

func (c Copy) compare(ctx context.Context, t Table, rows int64, tick func()) error {
	found, err := digestOf(ctx, c.To.Read, t, tick)
	if err != nil {
		return err
	}
	if found.Rows != rows {
		return errDifferent
	}
	want, err := digestOf(ctx, c.From.Read, t, tick)
	if err == nil && found != want {
		return errDifferent
	}
	return err
}

func digestOf(ctx context.Context, read func(context.Context, Table, func(Row) error) error, t Table, tick func()) (d Digest, err error) {
	var encoded []byte
	err = read(ctx, t, func(row Row) error {
		tick()
		encoded = appendRow(encoded[:0], t, row)
		d.Add(encoded)
		return nil
	})
	return d, err
}

// counter returns a function to call for each row.
func (c Copy) counter(step string, total int64) func() {
	var done int64
	return func() {
		done++
		c.Progress(step, done, max(done, total))
	}
}
