package hint

import (
	"cmp"
	"context"
	"math"
	"slices"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
)

// A Range returns the condition that selects the hints of a lane.
type Range func(Source) cql.Statement

// Where returns a range with the same condition for each lane.
func Where(condition string, args ...any) Range {
	return func(Source) cql.Statement { return cql.Statement{CQL: condition, Args: args} }
}

// DueBefore returns the range of the hints that are due before a time. It starts at each lane's floor,
// and so skips the tombstones below.
func DueBefore(end int64) Range {
	return func(s Source) cql.Statement {
		from := cmp.Or(s.Floor, OutboxDue)
		if end == EndOfTime {
			return cql.Statement{CQL: `due >= ?`, Args: []any{from}}
		}
		return cql.Statement{CQL: `due >= ? AND due < ?`, Args: []any{from, end}}
	}
}

// A PageFunc handles a page of hints, and reports whether it wants the next.
type PageFunc func([]Hint) (more bool, err error)

// Scan passes the selected hints of some classes to f, in order and in pages of the given size.
func (x *Table) Scan(ctx context.Context, cluster string, classes []string, selected Range, size int, f PageFunc) error {
	if size <= 0 || len(classes) == 0 {
		return nil
	}
	all, err := x.Lanes.List(ctx, cluster, classes...)
	if err != nil {
		return err
	}
	return x.ScanLanes(ctx, all, selected, size, f)
}

// ScanLanes is Scan for given lanes.
func (x *Table) ScanLanes(ctx context.Context, all []Source, selected Range, size int, f PageFunc) error {
	return x.MergeLanes(ctx, all, selected, Compare, size, f)
}

// A Order is the order in which a hintRange returns hints.
type Order func(a, b Hint) int

// MergeLanes is ScanLanes for a range that returns hints in another order than [Compare].
func (x *Table) MergeLanes(ctx context.Context, all []Source, selected Range, order Order, size int, f PageFunc) error {
	cursors, err := cql.MapAll(all, func(l Source) (*laneCursor, error) {
		s := selected(l)
		q := x.DB.Session.Query(`SELECT due, id, entity, nonce, value FROM `+l.Table(x.DB)+InLane+` AND `+s.CQL, l.Args(s.Args...)...)
		c := &laneCursor{lane: l.Lane, order: order, size: size/len(all) + 32}
		c.fetch = func(state []byte) *gocql.Iter { return q.PageSize(c.size).PageState(state).IterContext(ctx) }
		c.rows = c.fetch(nil)
		return c, c.advance()
	})
	if err != nil {
		return err
	}
	var merged laneMerge
	for _, c := range cursors {
		merged.insert(c)
	}
	for len(merged) > 0 {
		page, err := merged.take(size)
		if err != nil {
			return err
		}
		more, err := f(page)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

const maxLanePage = 4096

// A laneCursor reads one lane.
type laneCursor struct {
	lane    Lane
	order   Order
	size    int // of the next response
	fetch   func(pageState []byte) *gocql.Iter
	rows    *gocql.Iter
	current Hint
	ended   bool
}

func (c *laneCursor) advance() (err error) {
	k := Key{Ref: Ref{Class: c.lane.Name, Lane: c.lane.Number}, Cluster: c.lane.Cluster}
	var value []byte
	for !c.rows.Scan(&k.Due, &k.ID, &k.EntityKey, &k.Nonce, &value) {
		state := c.rows.PageState()
		err = c.rows.Close()
		c.ended = err != nil || len(state) == 0
		if c.ended {
			return cql.Unknown(err)
		}
		c.rows = c.fetch(state)
	}
	if IsIndexClass(k.Class) {
		k.IndexKey, k.EntityKey, err = SplitEntry(k.EntityKey)
	}
	c.current = Hint{Key: k}
	err = cmp.Or(err, cql.Decode(value, &c.current.Value))
	if c.current.Forward != nil && c.size < maxLanePage { // a long run of these takes few requests
		c.size++
	}
	return err
}

// A laneMerge holds the cursors that have not ended, with the next hint last.
type laneMerge []*laneCursor

func (m *laneMerge) insert(c *laneCursor) {
	if !c.ended {
		at, _ := slices.BinarySearchFunc(*m, c, func(a, b *laneCursor) int { return c.order(b.current, a.current) })
		*m = slices.Insert(*m, at, c)
	}
}

func (m *laneMerge) take(n int) (page []Hint, err error) {
	for len(page) < n && len(*m) > 0 && err == nil {
		last := len(*m) - 1
		c := (*m)[last]
		*m, page = (*m)[:last], append(page, c.current)
		err = c.advance()
		m.insert(c)
	}
	return page, err
}

// EndOfTime makes [DueBefore] select all hints.
const EndOfTime = math.MaxInt64
