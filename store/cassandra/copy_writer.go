package cassandra

import (
	"context"
	"fmt"
	"sync"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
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

	classes     map[hint.Class]*hint.Directory
	lanesAtOnce int // in a generation

	window   []cql.PlainWrite
	bytes    int // of the window
	slots    chan struct{}
	requests sync.WaitGroup
}

func newBulkWriter(ctx context.Context, db *database, persist persistFunc) *bulkWriter {
	w := &bulkWriter{db: db, persist: persist, audit: newAudit(), slots: make(chan struct{}, bulkSlots)}
	w.classes, w.lanesAtOnce = map[hint.Class]*hint.Directory{}, hint.NewLanes(db.DB).PerGeneration()
	w.ctx, w.fail = context.WithCancelCause(ctx)
	return w
}

// write waits while all slots are taken.
func (w *bulkWriter) write(one cql.PlainWrite) {
	size := cql.StatementSize(one.Statement)
	w.audit.note(one.Statement, size)
	w.window, w.bytes = append(w.window, one), w.bytes+size
	if len(w.window) == bulkWindowRows || w.bytes >= bulkWindowBytes {
		w.flush()
	}
}

func (w *bulkWriter) flush() {
	for _, b := range cql.PlainBatches(w.window) {
		w.send(b)
	}
	w.window, w.bytes = nil, 0
}

// send gives a batch the lowest timestamp, so that every later transaction wins, whatever this machine's clock says.
func (w *bulkWriter) send(b []cql.Statement) {
	slots := min(1+cql.Sum(b, cql.StatementSize)/bulkSlotBytes, bulkSlots)
	for range slots {
		w.slots <- struct{}{}
	}
	w.requests.Go(func() {
		err := w.persist(w.ctx, func() error { return cql.NewBatch(w.db.DB, b).WithTimestamp(1).ExecContext(w.ctx) })
		if err != nil {
			w.fail(fmt.Errorf("write to Cassandra: %w", err))
		}
		for range slots {
			<-w.slots
		}
	})
}

// record writes a row of troupe_records.
func (w *bulkWriter) record(s cql.Statement) { w.write(cql.PlainWrite{Statement: s, KeyColumns: 4}) }

// header writes that of a partition which is no entity's.
func (w *bulkWriter) header(p cql.Partition, header any) {
	w.staticColumns(p, 1, header, gocql.UnsetValue, gocql.UnsetValue, gocql.UnsetValue)
}

// staticColumns takes gocql.UnsetValue for a missing value, because a null is stored as a tombstone.
func (w *bulkWriter) staticColumns(p cql.Partition, version int64, header, mail, tail, inbox any) {
	w.record(cql.Statement{
		CQL:  `INSERT INTO ` + w.db.Records + ` (kind, cluster, type, id, version, mail, tail, inbox, header) VALUES (?,?,?,?,?,?,?,?,?)`,
		Args: p.Args(version, mail, tail, inbox, cql.Encode(header)),
	})
}

func (w *bulkWriter) hint(h hint.Hint) { w.write(h.Insertion(w.db.DB, 1)) }

// newRef assigns a lane to a class's next hint. It opens generations itself, because a collector would take a hint
// whose entity is not written yet for a false one.
func (w *bulkWriter) newRef(cluster, name string) hint.Ref {
	d := w.classes[hint.Class{Cluster: cluster, Name: name}]
	if d == nil {
		d = new(hint.Directory)
		w.classes[hint.Class{Cluster: cluster, Name: name}] = d
	}
	if g := d.Open(); g.Added >= g.Lanes*hint.LaneCapacity {
		d.Advance(g.First, hint.StageFull)
		d.Generations = append(d.Generations, d.Successor(w.lanesAtOnce))
	}
	g := &d.Generations[len(d.Generations)-1]
	g.Added++
	return hint.Ref{Class: name, Lane: g.First + g.Added/bulkLaneRun%g.Lanes, Nonce: int64(g.Added)}
}

// close adds the directories of the lanes, and waits for all requests.
func (w *bulkWriter) close() error {
	for c, d := range w.classes {
		d.Audited = w.audit.began.UnixMicro()
		w.header(c.Partition(w.db.DB), d)
		for _, g := range d.Generations {
			for _, number := range g.Numbers() {
				w.write(hint.Lane{Class: c, Number: number}.Registration(w.db.DB))
			}
		}
	}
	w.flush()
	w.requests.Wait()
	defer w.fail(nil)
	return context.Cause(w.ctx)
}
