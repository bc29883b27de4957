package cassandra

import (
	"context"
	"fmt"
	"sync"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

// The limits of a bulkWriter. It holds one window of writes, and the batches of its requests.
const (
	bulkSlots       = 32 // a request takes one, and another for each bulkSlotBytes
	bulkSlotBytes   = 512 << 10
	bulkWindowRows  = 4096
	bulkWindowBytes = 4 << 20
	bulkLaneRun     = 64 // consecutive hints of a class that share a lane, and so a batch
)

// A persistFunc repeats a request until it succeeds or has failed for too long.
type persistFunc func(context.Context, func() error) error

// A bulkWriter fills a keyspace that no other process uses. So it needs no transactions, and can repeat any request.
// Each row must be written once. Only one goroutine may call its methods.
type bulkWriter struct {
	ctx     context.Context // ends at the first failure
	fail    context.CancelCauseFunc
	db      *database
	persist persistFunc
	audit   audit

	classes     map[class]*directory
	lanesAtOnce int // in a generation

	window   []plainWrite
	bytes    int // of the window
	slots    chan struct{}
	requests sync.WaitGroup
}

func newBulkWriter(ctx context.Context, db *database, persist persistFunc) *bulkWriter {
	w := &bulkWriter{db: db, persist: persist, audit: newAudit(), slots: make(chan struct{}, bulkSlots)}
	w.classes, w.lanesAtOnce = map[class]*directory{}, newLanes(db).perGeneration()
	w.ctx, w.fail = context.WithCancelCause(ctx)
	return w
}

// write waits while all slots are taken.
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
		w.send(b)
	}
	w.window, w.bytes = nil, 0
}

// send gives a batch the lowest timestamp, so that every later transaction wins, whatever this machine's clock says.
func (w *bulkWriter) send(b []statement) {
	slots := min(1+sum(b, statementSize)/bulkSlotBytes, bulkSlots)
	for range slots {
		w.slots <- struct{}{}
	}
	w.requests.Go(func() {
		err := w.persist(w.ctx, func() error { return newBatch(w.db, b).WithTimestamp(1).ExecContext(w.ctx) })
		if err != nil {
			w.fail(fmt.Errorf("write to Cassandra: %w", err))
		}
		for range slots {
			<-w.slots
		}
	})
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
	w.requests.Wait()
	defer w.fail(nil)
	return context.Cause(w.ctx)
}
