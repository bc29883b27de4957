package sqlite

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	lockedAfter = 3 * time.Second  // of waiting in vain, the lock is an outage
	lockedFor   = 30 * time.Second // after the last attempt, unless a write succeeds
)

// A lockWatch notices that no write gets the file's lock. Most callers cannot, because they time out while they wait
// for the connection.
type lockWatch struct{ failing atomic.Pointer[lockFailures] }

type lockFailures struct{ first, last time.Time }

// note takes the result of an attempt to begin a write.
func (w *lockWatch) note(began time.Time, err error) {
	if err == nil {
		w.failing.Store(nil)
	} else if errors.Is(err, sqlite3.BUSY) || errors.Is(err, sqlite3.INTERRUPT) {
		if earlier := w.failing.Load(); earlier != nil && began.Sub(earlier.last) < lockedFor {
			began = earlier.first
		}
		w.failing.Store(&lockFailures{began, time.Now()})
	}
}

// Problems implements [driver.Diagnoser]. It reports a write lock that another connection does not release.
func (s *Store) Problems() []driver.Problem {
	f := s.lock.failing.Load()
	if f == nil || f.last.Sub(f.first) < lockedAfter || time.Since(f.last) > lockedFor {
		return nil
	}
	return []driver.Problem{{
		Outage: true, Since: f.first, Why: "the SQLite file " + s.path + " is locked by another connection",
		Act: "end the transaction that holds the write lock; look for an open sqlite3 shell, a backup or a suspended process",
	}}
}
