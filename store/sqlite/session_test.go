package sqlite

import (
	"context"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// A cancellation can roll a transaction back between the preparation of a statement and its
// registration in that transaction. SQLite refuses to close a connection with such a statement.
func TestCancelledTransactionsLeaveNoStatementOpen(t *testing.T) {
	s, err := Open(t.Context(), Config{Path: filepath.Join(t.TempDir(), "db")})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2000 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%200)*time.Microsecond)
		_ = s.transact(ctx, true, func(q *session) { // It always ends with its context.
			q.ctx = context.Background()
			for n := 0; q.err == nil; n++ {
				q.prepare("SELECT " + strconv.Itoa(n))
			}
		})
		cancel()
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
