package cql

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store"
)

// A DB is a session with one keyspace. Only Refusal changes once it is in use.
type DB struct {
	Session  *gocql.Session
	Keyspace string
	Prefix   string // of all table names, with the keyspace
	Records  string // the full name of troupe_records

	// The consistency levels of transactions and serial reads, and of all other requests. Both are
	// local or neither is, because only then does a plain read see each finished transaction.
	Serial, Quorum gocql.Consistency

	// Now reads the server's clock, which alone decides when a lease has expired.
	Now func(context.Context) (time.Time, error)
	// Refusal is set once this store must no longer decide anything; see [DB.Stopped].
	Refusal atomic.Pointer[error]
}

// NewDB returns the DB of a keyspace. The caller closes the session.
func NewDB(s *gocql.Session, keyspace string, quorum, serial gocql.Consistency) *DB {
	prefix := `"` + keyspace + `".troupe_`
	return &DB{
		Session: s, Keyspace: keyspace, Quorum: quorum, Serial: serial, Prefix: prefix, Records: prefix + "records",
		Now: func(ctx context.Context) (t time.Time, err error) {
			err = s.Query(`SELECT toTimestamp(now()) FROM system.local WHERE key = 'local'`).ScanContext(ctx, &t)
			return t, Unknown(err)
		},
	}
}

// Unsupported returns the refusal of a feature that this store lacks.
func Unsupported(what string) error {
	return fmt.Errorf("%w: %w: the Cassandra store has no %s", store.ErrBadArgument, errors.ErrUnsupported, what)
}

// ErrChanged means that an attempt relied on something that has changed. The caller starts over.
var ErrChanged = errors.New("changed meanwhile")

// Stopped returns the reason why transactions and reads of headers now fail, or nil. The error says
// that the outcome is unknown, so that the caller keeps its request.
func (db *DB) Stopped() error {
	if reason := db.Refusal.Load(); reason != nil {
		return Unknown(errors.New((*reason).Error())) // not a refusal, which would drop the request
	}
	return nil
}

// Unknown marks an error of the driver as one after which the request may have taken effect. It
// returns nil for nil.
func Unknown(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: cassandra: %w", store.ErrUnknown, err)
}
