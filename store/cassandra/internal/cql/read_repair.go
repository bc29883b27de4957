package cql

import (
	"context"
	"errors"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

const (
	shortestServerTimeout = time.Second // the default of cas_contention_timeout
	repairTimeout         = time.Second
)

// Iterate calls next, which scans one row, until it returns false.
//
// With Paxos v2, a serial read fails at once with a timeout if a replica fills the limit or a page with rows
// whose deletion it has missed. It does not repair that replica, so it would fail until hints arrive or an
// operator repairs the table. iterate repairs the rows, and reads again unless next has already had some.
func Iterate(ctx context.Context, q *gocql.Query, next func(*gocql.Iter) bool) error {
	rows, waited, err := iterateOnce(ctx, q, next)
	_, timedOut := errors.AsType[*gocql.RequestErrReadTimeout](err)
	level := q.GetConsistency()
	isSerial := level == gocql.Serial || level == gocql.LocalSerial
	if !timedOut || !isSerial || waited >= shortestServerTimeout {
		return Unknown(err)
	}
	repair(ctx, q, rows+1)
	if rows == 0 {
		_, _, err = iterateOnce(ctx, q, next)
	}
	return Unknown(err)
}

// iterateOnce also returns how long the last row, or the error, took.
func iterateOnce(ctx context.Context, q *gocql.Query, next func(*gocql.Iter) bool) (rows int, waited time.Duration, err error) {
	last := time.Now()
	it := q.IterContext(ctx)
	for next(it) {
		rows, last = rows+1, time.Now()
	}
	return rows, time.Since(last), it.Close()
}

// repair reads the first rows of a serial query without Paxos, which updates the replicas that answer. It asks
// all, because a quorum may leave out the stale one.
func repair(ctx context.Context, q *gocql.Query, rows int) {
	serial, quorum := q.GetConsistency(), gocql.Quorum
	if serial == gocql.LocalSerial {
		quorum = gocql.LocalQuorum
	}
	defer q.Consistency(serial)
	if err := skipRows(ctx, q.Consistency(gocql.All), rows); err != nil {
		_ = skipRows(ctx, q.Consistency(quorum), rows) // the serial read reports the failure
	}
}

func skipRows(ctx context.Context, q *gocql.Query, rows int) error {
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	scanner := q.IterContext(ctx).Scanner()
	for rows > 0 && scanner.Next() {
		rows--
	}
	return scanner.Err()
}
