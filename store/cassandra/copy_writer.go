package cassandra

import (
	"context"
	"fmt"
	"sync"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

// The limits of a bulkWriter. It holds one window of writes, and one batch for each request.
const (
	bulkRequests    = 32
	bulkWindowRows  = 4096
	bulkWindowBytes = 4 << 20
	bulkLaneRun     = 64 // consecutive hints of a class that share a lane, and so a batch
)

// A persistFunc repeats a request until it succeeds or has failed for too long.
type persistFunc func(context.Context, func() error) error

// A bulkWriter fills a keyspace that no other process uses. So it needs no transactions, and can repeat any request.
// Each row must be written once. Only one goroutine may call its methods.
type bulkWriter struct {
	ctx   context.Context // ends at the first failure
	fail  context.CancelCauseFunc
	db    *database
	audit audit

	classes     map[class]*directory
	lanesAtOnce int // in a generation

	window   []plainWrite
	bytes    int // of the window
	batches  chan []statement
	requests sync.WaitGroup
}

func newBulkWriter(ctx context.Context, db *database, persist persistFunc) *bulkWriter {
	w := &bulkWriter{db: db, audit: newAudit(), classes: map[class]*directory{}, lanesAtOnce: newLanes(db).perGeneration(), batches: make(chan []statement)}
	w.ctx, w.fail = context.WithCancelCause(ctx)
	for range bulkRequests {
		w.requests.Go(func() {
			for b := range w.batches {
				// The lowest timestamp lets every later transaction win, whatever this machine's clock says.
				err := persist(w.ctx, func() error { return newBatch(db, b).WithTimestamp(1).ExecContext(w.ctx) })
				if err != nil {
					w.fail(fmt.Errorf("write to Cassandra: %w", err))
				}
			}
		})
	}
	return w
}

// write waits while all requests are under way.
func (w *bulkWriter) write(one plainWrite) {
	size := statementSize(one.statement)
	w.audit.note(one.statement, size)
	w.window, w.bytes = append(w.window, one), w.bytes+size
	if len(w.window) == bulkWindowRows || w.bytes >= bulkWindowBytes {
		w.flush()
	}
}

func (w *bulkWriter) flush() {
	for _, b := range plainBatches(w.window) {
		w.batches <- b
	}
	w.window, w.bytes = nil, 0
}

// record writes a row of troupe_records.
func (w *bulkWriter) record(s statement) { w.write(plainWrite{s, 4}) }

// header writes that of a partition which is no entity's.
func (w *bulkWriter) header(p partition, header any) {
	w.staticColumns(p, 1, header, gocql.UnsetValue, gocql.UnsetValue, gocql.UnsetValue)
}

// staticColumns takes gocql.UnsetValue for a missing value, because a null is stored as a tombstone.
func (w *bulkWriter) staticColumns(p partition, version int64, header, mail, tail, inbox any) {
	w.record(statement{
		`INSERT INTO ` + w.db.records + ` (kind, cluster, type, id, version, mail, tail, inbox, header) VALUES (?,?,?,?,?,?,?,?,?)`,
		p.args(version, mail, tail, inbox, encode(header)),
	})
}

func (w *bulkWriter) hint(h hint) { w.write(h.insertion(w.db, 1)) }

// newRef assigns a lane to a class's next hint. It opens generations itself, because a collector would take a hint
// whose entity is not written yet for a false one.
func (w *bulkWriter) newRef(cluster, name string) hintRef {
	d := w.classes[class{cluster, name}]
	if d == nil {
		d = new(directory)
		w.classes[class{cluster, name}] = d
	}
	if g := d.open(); g.Added >= g.Lanes*laneCapacity {
		d.advance(g.First, stageFull)
		d.Generations = append(d.Generations, d.successor(w.lanesAtOnce))
	}
	g := &d.Generations[len(d.Generations)-1]
	g.Added++
	return hintRef{Class: name, Lane: g.First + g.Added/bulkLaneRun%g.Lanes, Nonce: int64(g.Added)}
}

// close adds the directories of the lanes, and waits for all requests.
func (w *bulkWriter) close() error {
	for c, d := range w.classes {
		d.Audited = w.audit.began.UnixMicro()
		w.header(c.partition(w.db), d)
		for _, g := range d.Generations {
			for _, number := range g.numbers() {
				w.write(lane{c, number}.registration(w.db))
			}
		}
	}
	w.flush()
	close(w.batches)
	w.requests.Wait()
	defer w.fail(nil)
	return context.Cause(w.ctx)
}
