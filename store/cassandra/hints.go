package cassandra

import (
	"context"
	"maps"
	"slices"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/batch"
)

const (
	hintWriteTimeout = 10 * time.Second
	hintDeleteWait   = 2 * time.Second
)

// hints reads and writes the index tables. Concurrent writes share requests.
type hints struct {
	db    *database
	lanes *lanes
	queue batch.Queue[*hintWrite]
}

type hintWrite struct {
	writes []plainWrite
	err    error
}

func newHints(db *database, lanes *lanes) *hints {
	x := &hints{db: db, lanes: lanes}
	x.queue.Run = x.flush
	return x
}

func (x *hints) add(ctx context.Context, all ...hint) error {
	var writes []plainWrite
	for _, h := range all {
		l := h.lane()
		x.lanes.changed(l)
		writes = append(writes, plain(3, `INSERT INTO `+l.table(x.db)+` (cluster, class, lane, due, id, entity, nonce, value) VALUES (?,?,?,?,?,?,?,?)`,
			l.args(h.Due, h.ID, h.key, h.Nonce, encode(h.hintValue))...))
	}
	return x.write(ctx, writes)
}

// remove deletes false hints, even if ctx has ended. One that remains is settled by a later reader.
func (x *hints) remove(ctx context.Context, keys ...hintKey) {
	var writes []plainWrite
	for _, k := range keys {
		l := k.lane()
		x.lanes.changed(l)
		writes = append(writes, plain(3, `DELETE FROM `+l.table(x.db)+inLane+` AND due = ? AND id = ? AND entity = ? AND nonce = ?`,
			l.args(k.Due, k.ID, k.key, k.Nonce)...))
	}
	if ctx.Err() != nil {
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), hintDeleteWait)
		defer cancel()
	}
	_ = x.write(ctx, writes)
}

func (x *hints) write(ctx context.Context, writes []plainWrite) error {
	if len(writes) == 0 {
		return nil
	}
	w := &hintWrite{writes: writes}
	if err := x.queue.Do(ctx, w, len(writes)*statementSize(writes[0].statement)); err != nil {
		return unknown(err)
	}
	return w.err
}

func (x *hints) flush(group []*hintWrite) {
	ctx, cancel := context.WithTimeout(context.Background(), hintWriteTimeout)
	defer cancel()
	var all []plainWrite
	for _, w := range group {
		all = append(all, w.writes...)
	}
	err := writePlain(ctx, x.db, all...)
	for _, w := range group {
		w.err = err
	}
}

// A hintRange returns the condition that selects the hints of a class.
type hintRange func(class string) statement

func where(cql string, args ...any) hintRange {
	return func(string) statement { return statement{cql, args} }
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
	return x.scanLanes(ctx, slices.Collect(maps.Keys(all)), selected, size, f)
}

func (x *hints) scanLanes(ctx context.Context, all []lane, selected hintRange, size int, f pageFunc) error {
	cursors, err := mapAll(all, func(l lane) (*laneCursor, error) {
		s := selected(l.name)
		q := x.db.session.Query(`SELECT due, id, entity, nonce, value FROM `+l.table(x.db)+inLane+` AND `+s.cql, l.args(s.args...)...)
		c := &laneCursor{lane: l, rows: q.PageSize(size/len(all) + 32).Prefetch(0).IterContext(ctx)}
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

// A laneCursor reads one lane.
type laneCursor struct {
	lane    lane
	rows    *gocql.Iter
	current hint
	ended   bool
}

func (c *laneCursor) advance() error {
	k := hintKey{hintRef: hintRef{Class: c.lane.name, Lane: c.lane.number}, cluster: c.lane.cluster}
	var value []byte
	c.ended = !c.rows.Scan(&k.Due, &k.ID, &k.key, &k.Nonce, &value)
	if c.ended {
		return unknown(c.rows.Close())
	}
	c.current = hint{hintKey: k}
	return decode(value, &c.current.hintValue)
}

// A laneMerge holds the cursors that have not ended, with the smallest hint last.
type laneMerge []*laneCursor

func (m *laneMerge) insert(c *laneCursor) {
	if !c.ended {
		at, _ := slices.BinarySearchFunc(*m, c, func(a, b *laneCursor) int { return compareHints(b.current, a.current) })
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
