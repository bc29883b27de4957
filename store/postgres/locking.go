package postgres

import (
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// Binding a shard costs several commits. A writer that loses bindings to transactions this often stops binding for a while.
const (
	lossesToShare = 3
	lossesWithin  = time.Second
	shareFor      = time.Minute
)

// sharing decides whether a writer locks the rows of its shards in each commit.
type sharing struct {
	losses       int
	since, until time.Time
}

func (s *sharing) lostBinding(now time.Time) {
	if now.Sub(s.since) > lossesWithin {
		s.losses, s.since = 0, now
	}
	s.losses++
	if s.losses >= lossesToShare {
		s.until = now.Add(shareFor)
	}
}

func (s *sharing) locks(now time.Time) bool { return now.Before(s.until) }

// abortsTransaction reports whether an owner's writes have the marker of a transaction. The owner then
// locks first, so that it checks its writes after that transaction has ended.
func abortsTransaction(writes []driver.Write) bool {
	prefix := driver.CommitKey("")
	for i := range writes {
		for _, r := range writes[i].Results {
			if strings.HasPrefix(r.Key, prefix) {
				return true
			}
		}
	}
	return false
}

// keepsBinding reports whether a write leaves true what the shard's writer relies on: its position, and the
// times of reminders. That writer notices a new sequence number by itself.
func keepsBinding(w *driver.Write) bool {
	reminds := slices.ContainsFunc(w.Mail.Outbox, func(m driver.Message) bool { return m.Reminder != "" })
	deletes := w.Snapshot != nil && w.Snapshot.Origin == w.Snapshot.Seq // it shares no row with a concurrent event
	touchesEvents := len(w.Events) > 0 || w.Prune > 0 || deletes
	return w.Transaction != "" && !touchesEvents && !reminds && !onlyReindexes(w)
}

// onlyReindexes reports whether a write changes index rows but not its entity. Only an exclusive lock on its shard
// then keeps a transaction away from those rows.
func onlyReindexes(w *driver.Write) bool {
	return len(w.Entries) > 0 && w.Snapshot == nil && len(w.Events) == 0
}
