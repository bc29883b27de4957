package appsql

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// State returns the SQLSTATE of an error of PostgreSQL, or "". It also finds it in the text of pgx's
// error, which is all that is left if the application has wrapped that with %v.
func State(err error) string {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	if err == nil {
		return ""
	}
	_, rest, _ := strings.Cut(err.Error(), "(SQLSTATE ")
	if len(rest) > 5 && rest[5] == ')' {
		return rest[:5]
	}
	return ""
}

// IsConflict reports whether the database has refused a transaction because of a concurrent one, and
// asks for it to be repeated. The drivers of SQLite have only the text of such an error in common.
func IsConflict(err error) bool {
	const serializationFailure, deadlock = "40001", "40P01"
	if state := State(err); state != "" || err == nil {
		return state == serializationFailure || state == deadlock
	}
	text := err.Error()
	return strings.Contains(text, "database is locked") || strings.Contains(text, "database table is locked")
}

// ConflictDelay returns the pause before a transaction is repeated. jitter is from 0 to 1.
func ConflictDelay(earlierConflicts int, jitter float64) time.Duration {
	longest := timing.Backoff(earlierConflicts, 4*time.Millisecond, time.Second)
	return time.Duration(float64(longest) * (1 - jitter/2))
}

// Repeat calls f until it ends without a conflict, or ctx ends. Troupe's own statements need that,
// because they run at the isolation level of the application's role.
func Repeat(ctx context.Context, f func() error) error {
	for conflicts := 0; ; conflicts++ {
		err := f()
		if !IsConflict(err) {
			return err
		}
		if elapsed := wake.Sleep(ctx, ConflictDelay(conflicts, rand.Float64())); !elapsed {
			return err
		}
	}
}
