// Package outage makes a database outage one entry of /why, however many parts of a node notice it.
package outage

import (
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Kinds of waits.
const (
	WaitMigration member.WaitKind = "migration"
	WaitInbox     member.WaitKind = "inbox"
)

const unavailable = "the database is unavailable, so commits and durable messages wait: "

// Wait returns the entry for a database that accepts no writes.
func Wait(cause, act string, since time.Time) member.Wait {
	return member.Wait{What: member.WaitStore, Why: unavailable + printable.Text(cause), Act: act, Since: since}
}

// Is reports whether an entry with this text was made by [Wait].
func Is(why string) bool { return strings.HasPrefix(why, unavailable) }

// Diagnosis returns the outage that a store reports about itself, and its other problems.
func Diagnosis(s store.Store) (outages, others []member.Wait) {
	db, ok := s.(driver.Diagnoser)
	if !ok {
		return nil, nil
	}
	for _, p := range db.Problems() {
		if p.Outage {
			outages = append(outages, Wait(p.Why, p.Act, p.Since))
		} else {
			others = append(others, member.Wait{What: WaitMigration, Why: printable.Text(p.Why), Act: p.Act, Since: p.Since})
		}
	}
	return outages, others
}

// First moves the first outage to the front, and drops the entries that only repeat it. Their
// advice, such as to remove a lock, would mislead.
func First(waits []member.Wait) []member.Wait {
	i := slices.IndexFunc(waits, func(w member.Wait) bool { return Is(w.Why) })
	if i < 0 {
		return waits
	}
	kept := []member.Wait{waits[i]}
	for _, w := range waits {
		if !follows(w) {
			kept = append(kept, w)
		}
	}
	return kept
}

// follows reports whether an outage explains w. A wait has only the text of its error.
func follows(w member.Wait) bool {
	switch w.What {
	case observe.WaitCommit, WaitInbox:
		return true
	case member.WaitPause: // it also stops what needs no database
		return false
	case observe.WaitOverload:
		return strings.Contains(w.Why, observe.WaitForDatabase)
	case member.WaitStore:
		return w.Why != member.PausedForLease // unreachable members are a second cause
	default:
		return strings.Contains(w.Why, store.ErrUnknown.Error()) || strings.Contains(w.Why, observe.CannotStore)
	}
}
