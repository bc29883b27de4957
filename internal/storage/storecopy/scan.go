package storecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"
)

// A Scan selects all rows of a table.
type Scan struct {
	Table
	From  string   // replaces the table's name, if set
	Order []string // the columns to sort by; text sorts by its bytes in UTF-8
	// SortFailed, if not nil, is called with the cause before a [Reader] falls back from a sort to a slower method.
	SortFailed func(error)
}

// Sorted returns a scan of one of [Tables].
func Sorted(table string, order ...string) Scan {
	at := slices.IndexFunc(Tables, func(t Table) bool { return t.Name == table })
	return Scan{Table: Tables[at], Order: order}
}

// ByEntity returns a scan for [Merge]. Both databases have indexes in this order for their large tables.
func ByEntity(table string, then ...string) Scan {
	s := Sorted(table, append([]string{"entity", "type", "cluster"}, then...)...)
	if table == "journal_retained" { // only its shard names the type
		s.From = `(SELECT s.cluster, s.type, r.* FROM journal_retained r JOIN shards s ON s.id = r.shard) joined`
		s.Columns = slices.Concat(s.Columns, columns("cluster:text type:text"))
	}
	return s
}

// SQL returns the query. value gives the expression for a column, and collation is the one that compares bytes.
func (s Scan) SQL(value func(Column) string, collation string) string {
	var values, order []string
	for _, c := range s.Columns {
		values = append(values, value(c))
	}
	query := `SELECT ` + strings.Join(values, ", ") + ` FROM ` + cmp.Or(s.From, s.Name)
	for _, name := range s.Order {
		if slices.Contains(s.Columns, Column{name, Text}) {
			name += ` COLLATE ` + collation
		}
		order = append(order, name)
	}
	if len(order) > 0 {
		query += ` ORDER BY ` + strings.Join(order, ", ")
	}
	return query
}

// Fields are the values of a row, by the names of their columns.
type Fields struct {
	*Table
	Row Row
}

// Value returns nil if the table has no such column.
func (f Fields) Value(name string) any {
	for i := range f.Columns {
		if f.Columns[i].Name == name {
			return f.Row[i]
		}
	}
	return nil
}

// Int returns the value of a column of that kind.
func (f Fields) Int(name string) int64 { return f.Value(name).(int64) }

// Text returns the value of a column of that kind.
func (f Fields) Text(name string) string { return f.Value(name).(string) }

// Blob returns the value of a column of that kind.
func (f Fields) Blob(name string) []byte { return f.Value(name).([]byte) }

// Bool returns the value of a column of that kind.
func (f Fields) Bool(name string) bool { return f.Value(name).(bool) }

// Time returns the value of a column of the kind Time or Expiry.
func (f Fields) Time(name string) time.Time { return f.Value(name).(time.Time) }

// String identifies the row.
func (f Fields) String() string { return "the row with " + keyOf(*f.Table, f.Row) }

// An Entity identifies one in all tables.
type Entity struct{ Key, Type, Cluster string }

func (e Entity) precedes(o Entity) bool {
	return cmp.Or(strings.Compare(e.Key, o.Key), strings.Compare(e.Type, o.Type), strings.Compare(e.Cluster, o.Cluster)) < 0
}

// Merge runs scans of [ByEntity] side by side, and holds one row of each. It passes all rows of an entity to each before
// those of the next, in the order of the scans.
func Merge(ctx context.Context, r Reader, scans []Scan, each func(scan int, of Entity, f Fields) error) error {
	cursors := make([]*cursor, len(scans))
	for i := range scans {
		next, stop := iter.Pull2(rowsOf(ctx, r, scans[i]))
		defer stop()
		cursors[i] = &cursor{Fields: Fields{Table: &scans[i].Table}, next: next}
		if err := cursors[i].advance(); err != nil {
			return err
		}
	}
	for i := firstOf(cursors); i >= 0; i = firstOf(cursors) {
		if err := each(i, cursors[i].entity, cursors[i].Fields); err != nil {
			return err
		}
		if err := cursors[i].advance(); err != nil {
			return err
		}
	}
	return nil
}

// A cursor is the current row of a scan. That is nil at its end.
type cursor struct {
	Fields
	entity Entity
	next   func() (Row, error, bool)
}

func (c *cursor) advance() error {
	row, err, more := c.next()
	if err != nil {
		return fmt.Errorf("read table %s: %w", c.Name, err)
	}
	c.Row = row
	if more {
		c.entity = Entity{c.Text("entity"), c.Text("type"), c.Text("cluster")}
	}
	return nil
}

// firstOf returns the index of the earliest cursor with the lowest entity, or -1 if all have ended.
func firstOf(cursors []*cursor) int {
	first := -1
	for i, c := range cursors {
		if c.Row != nil && (first < 0 || c.entity.precedes(cursors[first].entity)) {
			first = i
		}
	}
	return first
}

var errStopped = errors.New("the scan was stopped")

func rowsOf(ctx context.Context, r Reader, s Scan) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		err := r.Scan(ctx, s, func(row Row) error {
			if more := yield(row, nil); !more {
				return errStopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}
