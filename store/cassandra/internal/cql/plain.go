package cql

import (
	"context"
	"fmt"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/driver"
)

// A PlainWrite is an idempotent statement without a condition.
type PlainWrite struct {
	Statement
	KeyColumns int // how many of the first arguments select its partition
}

// Plain returns a plain write whose first keyColumns arguments select its partition.
func Plain(keyColumns int, text string, args ...any) PlainWrite {
	return PlainWrite{Statement{text, args}, keyColumns}
}

// WritePlain sends a batch to each partition, and combines the small ones.
func WritePlain(ctx context.Context, db *DB, writes ...PlainWrite) error {
	return Unknown(ForAll(PlainBatches(writes), func(b []Statement) error { return NewBatch(db, b).ExecContext(ctx) }))
}

// PlainBatches groups writes by partition into batches of bounded size, and combines the small ones.
func PlainBatches(writes []PlainWrite) [][]Statement {
	byPartition := map[[2]string][]Statement{}
	for _, w := range writes {
		key := [2]string{w.CQL, fmt.Sprintf("%#v", w.Args[:w.KeyColumns])}
		byPartition[key] = append(byPartition[key], w.Statement)
	}
	var batches [][]Statement
	for _, statements := range byPartition {
		batches = append(batches, Chunks(statements, driver.MaxPage, driver.PageBytes, StatementSize)...)
	}
	return combineSmall(batches)
}

// combineSmall joins batches, because a request costs the server more than a small write in it. It stays below the
// default sizes at which Cassandra warns of a batch that spans partitions.
func combineSmall(batches [][]Statement) (combined [][]Statement) {
	const maxPartitions, maxBytes = 10, 4 << 10
	partitions, bytes := maxPartitions, 0
	for _, b := range batches {
		size := Sum(b, StatementSize)
		if partitions == maxPartitions || bytes+size > maxBytes {
			combined, partitions, bytes = append(combined, nil), 0, 0
		}
		last := len(combined) - 1
		combined[last] = append(combined[last], b...)
		partitions, bytes = partitions+1, bytes+size
	}
	return combined
}

// Transact applies statements on one partition if their conditions hold. After an error, they may have
// been applied.
func (db *DB) Transact(ctx context.Context, statements ...Statement) (applied bool, err error) {
	if err := db.Stopped(); err != nil {
		return false, err
	}
	applied, it, err := NewBatch(db, statements).MapExecCASContext(ctx, map[string]any{})
	if err == nil {
		err = it.Close()
	}
	return applied, Unknown(err)
}

// NewBatch returns a batch that the driver does not retry: the repetition of an applied transaction
// would be reported as refused.
func NewBatch(db *DB, statements []Statement) *gocql.Batch {
	b := db.Session.Batch(gocql.UnloggedBatch).RetryPolicy(&gocql.SimpleRetryPolicy{})
	for _, s := range statements {
		b.Query(s.CQL, s.Args...)
	}
	return b
}

// StatementSize estimates the bytes of a statement in a request.
func StatementSize(s Statement) int {
	size := 128 // framing and numbers
	for _, arg := range s.Args {
		switch arg := arg.(type) {
		case string:
			size += len(arg)
		case []byte:
			size += len(arg)
		}
	}
	return size
}

// Chunks cuts items into runs. The item that reaches a limit is the last of its run.
func Chunks[T any](items []T, maxItems, maxBytes int, size func(T) int) (runs [][]T) {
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

// Sum adds up the sizes of items.
func Sum[T any](items []T, size func(T) int) (total int) {
	for _, item := range items {
		total += size(item)
	}
	return total
}
