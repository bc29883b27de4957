package cassandra

import (
	"context"
	"fmt"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/driver"
)

// A plainWrite is an idempotent statement without a condition.
type plainWrite struct {
	statement
	keyColumns int // how many of the first arguments select its partition
}

func plain(keyColumns int, cql string, args ...any) plainWrite {
	return plainWrite{statement{cql, args}, keyColumns}
}

// writePlain sends a batch to each partition, and combines the small ones.
func writePlain(ctx context.Context, db *database, writes ...plainWrite) error {
	return unknown(forAll(plainBatches(writes), func(b []statement) error { return newBatch(db, b).ExecContext(ctx) }))
}

func plainBatches(writes []plainWrite) [][]statement {
	byPartition := map[[2]string][]statement{}
	for _, w := range writes {
		key := [2]string{w.cql, fmt.Sprintf("%#v", w.args[:w.keyColumns])}
		byPartition[key] = append(byPartition[key], w.statement)
	}
	var batches [][]statement
	for _, statements := range byPartition {
		batches = append(batches, chunks(statements, driver.MaxPage, driver.PageBytes, statementSize)...)
	}
	return combineSmall(batches)
}

// combineSmall joins batches, because a request costs the server more than a small write in it. It stays below the
// default sizes at which Cassandra warns of a batch that spans partitions.
func combineSmall(batches [][]statement) (combined [][]statement) {
	const maxPartitions, maxBytes = 10, 4 << 10
	partitions, bytes := maxPartitions, 0
	for _, b := range batches {
		size := sum(b, statementSize)
		if partitions == maxPartitions || bytes+size > maxBytes {
			combined, partitions, bytes = append(combined, nil), 0, 0
		}
		last := len(combined) - 1
		combined[last] = append(combined[last], b...)
		partitions, bytes = partitions+1, bytes+size
	}
	return combined
}

func (db *database) transact(ctx context.Context, statements ...statement) (applied bool, err error) {
	if err := db.stopped(); err != nil {
		return false, err
	}
	applied, it, err := newBatch(db, statements).MapExecCASContext(ctx, map[string]any{})
	if err == nil {
		err = it.Close()
	}
	return applied, unknown(err)
}

// newBatch returns a batch that the driver does not retry: the repetition of an applied transaction
// would be reported as refused.
func newBatch(db *database, statements []statement) *gocql.Batch {
	b := db.session.Batch(gocql.UnloggedBatch).RetryPolicy(&gocql.SimpleRetryPolicy{})
	for _, s := range statements {
		b.Query(s.cql, s.args...)
	}
	return b
}

func statementSize(s statement) int {
	size := 128 // framing and numbers
	for _, arg := range s.args {
		switch arg := arg.(type) {
		case string:
			size += len(arg)
		case []byte:
			size += len(arg)
		}
	}
	return size
}

// chunks cuts items into runs. The item that reaches a limit is the last of its run.
func chunks[T any](items []T, maxItems, maxBytes int, size func(T) int) (runs [][]T) {
	start, bytes := 0, 0
	for i, item := range items {
		bytes += size(item)
		if end := i + 1; end-start == maxItems || bytes >= maxBytes || end == len(items) {
			runs = append(runs, items[start:end:end])
			start, bytes = end, 0
		}
	}
	return runs
}

func sum[T any](items []T, size func(T) int) (total int) {
	for _, item := range items {
		total += size(item)
	}
	return total
}
