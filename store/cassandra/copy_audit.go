package cassandra

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// auditPageBytes bounds the rows of one response.
	auditPageBytes = 16 << 20
	// minAuditPage raises that bound to this many times a table's largest row. Otherwise large snapshots would cost a
	// request for every other row.
	minAuditPage = 8
)

// An audit summarizes the rows that a copy has written, and compares that with a scan of each table.
type audit struct {
	began  time.Time
	rows   int64
	tables map[string]*auditedTable // by the statement that writes them
}

// An auditedTable is the rows that one statement inserts: those of a table, or its static columns.
type auditedTable struct {
	name    string
	columns []string // the statement's first arguments
	written digests
	largest []int // the sizes of its largest rows, at most driver.MaxPage, in ascending order
}

// digests keep the results apart, since those may expire during a long copy.
type digests struct {
	lasting, results storecopy.Digest
	buffer           []byte
}

var insertedColumns = regexp.MustCompile(`^INSERT INTO (\S+) \(([^)]+)\)`)

func newAudit() audit { return audit{began: time.Now(), tables: map[string]*auditedTable{}} }

func (a *audit) note(s cql.Statement, size int) {
	t := a.tables[s.CQL]
	if t == nil {
		match := insertedColumns.FindStringSubmatch(s.CQL)
		t = &auditedTable{name: match[1], columns: strings.Split(match[2], ", ")}
		a.tables[s.CQL] = t
	}
	a.rows++
	t.written.add(t.columns, s.Args)
	t.noteSize(size)
}

func (t *auditedTable) noteSize(size int) {
	if len(t.largest) == driver.MaxPage {
		if size <= t.largest[0] {
			return
		}
		t.largest = t.largest[1:]
	}
	at, _ := slices.BinarySearch(t.largest, size)
	t.largest = slices.Insert(t.largest, at, size)
}

// add treats an unset value like a null.
func (d *digests) add(columns []string, values []any) {
	b, sum := d.buffer[:0], &d.lasting
	for i, column := range columns {
		start := len(b)
		switch v := values[i].(type) {
		case string:
			b = append(b, v...)
		case []byte:
			b = append(b, v...)
		case int:
			b = binary.BigEndian.AppendUint32(b, uint32(v))
		case int64:
			b = binary.BigEndian.AppendUint64(b, uint64(v))
		}
		if column == "part" && string(b[start:]) == resultPart {
			sum = &d.results
		}
		b = binary.BigEndian.AppendUint32(b, uint32(len(b)-start))
	}
	sum.Add(b)
	d.buffer = b
}

// verify reads the tables side by side, at a quorum. It calls tick for each row.
func (a *audit) verify(ctx context.Context, db *database, persist persistFunc, tick func()) error {
	var mu sync.Mutex
	return cql.ForAll(slices.Collect(maps.Values(a.tables)), func(t *auditedTable) error {
		var found digests
		err := t.scan(ctx, db, persist, func(values []any) {
			found.add(t.columns, values)
			mu.Lock()
			defer mu.Unlock()
			tick()
		})
		if err != nil {
			return fmt.Errorf("read %s back: %w", t.name, err)
		}
		resultsMayHaveExpired := time.Since(a.began) >= copiedResultGrace
		if found.lasting == t.written.lasting && (found.results == t.written.results || resultsMayHaveExpired) {
			return nil
		}
		return fmt.Errorf("the %d rows of %s differ from the %d that were written: another process has written to the keyspace, or a server has lost data",
			found.lasting.Rows+found.results.Rows, t.name, t.written.lasting.Rows+t.written.results.Rows)
	})
}

// scan passes on the rows of a page once that has been read completely, so a repeated request counts none twice.
func (t *auditedTable) scan(ctx context.Context, db *database, persist persistFunc, each func(values []any)) error {
	for state, more := []byte(nil), true; more; more = len(state) > 0 {
		var page [][]any
		var next []byte
		err := persist(ctx, func() (err error) {
			page, next, err = t.readPage(ctx, db, state)
			return err
		})
		if err != nil {
			return err
		}
		for _, values := range page {
			each(values)
		}
		state = next
	}
	return nil
}

// pageRows returns how many rows fit a response even if the largest ones come together, as they do in one partition.
func (t *auditedTable) pageRows() int {
	room := max(auditPageBytes, minAuditPage*slices.Max(t.largest))
	for i, size := range slices.Backward(t.largest) {
		room -= size
		if room < 0 {
			return len(t.largest) - 1 - i
		}
	}
	return driver.MaxPage
}

func (t *auditedTable) readPage(ctx context.Context, db *database, state []byte) (page [][]any, next []byte, _ error) {
	query, rows := strings.Join(t.columns, ", ")+` FROM `+t.name, t.pageRows()
	if slices.Contains(t.columns, "header") {
		query = `DISTINCT ` + query
	}
	it := db.Session.Query(`SELECT ` + query).PageSize(rows).PageState(state).IterContext(ctx)
	cells, fields := make([]rawCell, len(t.columns)), make([]any, len(t.columns))
	for i := range cells {
		fields[i] = &cells[i]
	}
	for it.Scan(fields...) {
		// A partition with only a header is returned as a row of nulls. The guard's rows are this process's own.
		isGuard := t.name == db.Records && string(cells[0]) == dataCentersKind
		if cells[len(cells)-1] == nil || isGuard {
			continue
		}
		values := make([]any, len(cells))
		for i, cell := range cells {
			values[i] = []byte(cell)
		}
		page = append(page, values)
	}
	next = it.PageState()
	return page, next, it.Close()
}

// A rawCell is a value as the protocol encodes it, or nil for a null.
type rawCell []byte

// UnmarshalCQL implements [gocql.Unmarshaler].
func (c *rawCell) UnmarshalCQL(_ gocql.TypeInfo, data []byte) error {
	*c = slices.Clone(data)
	return nil
}
