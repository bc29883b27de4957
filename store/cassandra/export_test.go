//go:build acceptance

package cassandra

import (
	"context"
	"sync/atomic"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

func (s *Store) Session() *gocql.Session { return s.db.session }

// ShiftClock adds a number of nanoseconds to the server's time.
func (s *Store) ShiftClock(by *atomic.Int64) {
	now := s.db.now
	s.db.now = func(ctx context.Context) (time.Time, error) {
		t, err := now(ctx)
		return t.Add(time.Duration(by.Load())), err
	}
}
