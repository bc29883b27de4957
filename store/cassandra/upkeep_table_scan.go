package cassandra

import (
	"context"
	"errors"
	"math"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

const partitionToken = `token(kind, cluster, type, id)`

// A tableScan lists the entities of a keyspace. An expired partition leaves tombstones, and a page may have to
// pass more of them than the server allows. The scan then continues in shorter ranges of tokens.
type tableScan struct {
	db     *database
	tokens tokenRange // with the zero value, the whole table
	state  []byte     // of the next page of tokens
	last   int64      // the token up to which all partitions were returned
	ended  bool
}

// A tokenRange has the tokens of Murmur3Partitioner above after, up to end.
type tokenRange struct{ after, end int64 }

func (r tokenRange) length() uint64 { return uint64(r.end - r.after) }

// rangeAfter shortens a range that would pass the last token.
func rangeAfter(after int64, length uint64) tokenRange {
	return tokenRange{after, after + int64(min(length, tokenRange{after, math.MaxInt64}.length()))}
}

func newTableScan(db *database) *tableScan { return &tableScan{db: db, last: math.MinInt64} }

// next returns the entities among the next partitions. It can be called again after an error.
func (s *tableScan) next(ctx context.Context) ([]partition, error) {
	for {
		page, err := s.read(ctx)
		if !passedTooMuch(err) || !s.narrow(ctx) {
			return page, cql.Unknown(err)
		}
	}
}

func passedTooMuch(err error) bool {
	_, failed := errors.AsType[*gocql.RequestErrReadFailure](err)
	_, timedOut := errors.AsType[*gocql.RequestErrReadTimeout](err)
	return failed || timedOut
}

// narrow selects a quarter of what is left of the range, and reports whether that can help.
func (s *tableScan) narrow(ctx context.Context) bool {
	const shortest = 1 << 32 // of 2^64 tokens
	left := tokenRange{s.last, s.tokens.end}
	if s.tokens == (tokenRange{}) {
		var name string
		err := s.db.Session.Query(`SELECT partitioner FROM system.local WHERE key = 'local'`).ScanContext(ctx, &name)
		if err != nil || name != "org.apache.cassandra.dht.Murmur3Partitioner" {
			return false
		}
		left.end = math.MaxInt64
	}
	if left.length() <= shortest {
		return false
	}
	s.tokens, s.state = rangeAfter(s.last, left.length()/4), nil
	return true
}

func (s *tableScan) read(ctx context.Context) (page []partition, err error) {
	q := cql.Statement{CQL: `SELECT DISTINCT ` + partitionToken + `, kind, cluster, type, id FROM ` + s.db.Records}
	if s.tokens != (tokenRange{}) {
		q = cql.Statement{CQL: q.CQL + ` WHERE ` + partitionToken + ` > ? AND ` + partitionToken + ` <= ?`, Args: []any{s.tokens.after, s.tokens.end}}
	}
	it := s.db.Session.Query(q.CQL, q.Args...).PageSize(indexPage).PageState(s.state).IterContext(ctx)
	state, last := it.PageState(), anyToken(s.last)
	for p := s.db.partition("", driver.TypeID{}, ""); it.Scan(&last, &p.Kind, &p.Ring.Cluster, &p.Ring.Type, &p.ID); {
		if p.Kind == "entity" {
			page = append(page, p)
		}
	}
	if err := it.Close(); err != nil {
		return nil, err
	}
	s.state, s.last = state, int64(last)
	if len(state) == 0 {
		s.endRange()
	}
	return page, nil
}

// endRange continues with a range that is twice as long.
func (s *tableScan) endRange() {
	s.ended = s.tokens == tokenRange{} || s.tokens.end == math.MaxInt64
	s.last, s.tokens = s.tokens.end, rangeAfter(s.tokens.end, 2*min(s.tokens.length(), math.MaxInt64))
}

// anyToken ignores the tokens of other partitioners, which are no bigint.
type anyToken int64

// UnmarshalCQL implements [gocql.Unmarshaler].
func (t *anyToken) UnmarshalCQL(info gocql.TypeInfo, data []byte) error {
	if info.Type() != gocql.TypeBigInt {
		return nil
	}
	return gocql.Unmarshal(info, data, (*int64)(t))
}
