package cassandra

import (
	"cmp"
	"context"
	"slices"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

// A hintRange returns the condition that selects the hints of a lane.
type hintRange func(laneSource) statement

func where(cql string, args ...any) hintRange {
	return func(laneSource) statement { return statement{cql, args} }
}

func dueBefore(end int64) hintRange {
	return func(s laneSource) statement {
		from := cmp.Or(s.floor, outboxDue)
		if end == endOfTime {
			return statement{`due >= ?`, []any{from}}
		}
		return statement{`due >= ? AND due < ?`, []any{from, end}}
	}
}

// A pageFunc handles a page of hints, and reports whether it wants the next.
type pageFunc func([]hint) (more bool, err error)

// scan passes the selected hints of some classes to f, in order and in pages of the given size.
func (x *hints) scan(ctx context.Context, cluster string, classes []string, selected hintRange, size int, f pageFunc) error {
	if size <= 0 || len(classes) == 0 {
		return nil
	}
	all, err := x.lanes.list(ctx, cluster, classes...)
	if err != nil {
		return err
	}
	return x.scanLanes(ctx, all, selected, size, f)
}

func (x *hints) scanLanes(ctx context.Context, all []laneSource, selected hintRange, size int, f pageFunc) error {
	return x.mergeLanes(ctx, all, selected, compareHints, size, f)
}

// A hintOrder is the order in which a hintRange returns hints.
type hintOrder func(a, b hint) int

func (x *hints) mergeLanes(ctx context.Context, all []laneSource, selected hintRange, order hintOrder, size int, f pageFunc) error {
	cursors, err := mapAll(all, func(l laneSource) (*laneCursor, error) {
		s := selected(l)
		q := x.db.session.Query(`SELECT due, id, entity, nonce, value FROM `+l.table(x.db)+inLane+` AND `+s.cql, l.args(s.args...)...)
		c := &laneCursor{lane: l.lane, order: order, size: size/len(all) + 32}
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
	lane    lane
	order   hintOrder
	size    int // of the next response
	fetch   func(pageState []byte) *gocql.Iter
	rows    *gocql.Iter
	current hint
	ended   bool
}

func (c *laneCursor) advance() (err error) {
	k := hintKey{hintRef: hintRef{Class: c.lane.name, Lane: c.lane.number}, cluster: c.lane.cluster}
	var value []byte
	for !c.rows.Scan(&k.Due, &k.ID, &k.key, &k.Nonce, &value) {
		state := c.rows.PageState()
		err = c.rows.Close()
		c.ended = err != nil || len(state) == 0
		if c.ended {
			return unknown(err)
		}
		c.rows = c.fetch(state)
	}
	if isIndexClass(k.Class) {
		k.indexKey, k.key, err = splitEntry(k.key)
	}
	c.current = hint{hintKey: k}
	err = cmp.Or(err, decode(value, &c.current.hintValue))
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

func (m *laneMerge) take(n int) (page []hint, err error) {
	for len(page) < n && len(*m) > 0 && err == nil {
		last := len(*m) - 1
		c := (*m)[last]
		*m, page = (*m)[:last], append(page, c.current)
		err = c.advance()
		m.insert(c)
	}
	return page, err
}
