package deliver

import (
	"context"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store/driver"
)

// ErrNoReminder means that the entity has no reminder of that name.
const ErrNoReminder = inbox.ErrNoReminder

// A Reminder describes a stored reminder.
type Reminder struct {
	Name     string    `json:"name"`
	Method   string    `json:"method,omitempty"`   // or message type; empty unless the node has joined the type
	Due      time.Time `json:"due"`                // of the next run, or retry
	Repeat   string    `json:"repeat,omitempty"`   // "every DURATION" or "cron ZONE EXPRESSION"
	Attempts int       `json:"attempts,omitempty"` // that have failed for this occurrence
	Error    string    `json:"error,omitempty"`    // why it has not run
}

// Reminders returns up to limit, and at most 1,000, of an entity's reminders whose names sort after
// the given one. It does not start the entity. Only an empty page is the last.
func Reminders(ctx context.Context, n *troupe.Node, typ, id, after string, limit int) (all []Reminder, err error) {
	db, r, err := reminderStore(n, typ)
	if err == nil && after != "" {
		err, after = driver.CheckReminder(after), after+"\x01" // no name contains a zero byte
	}
	if err != nil {
		return nil, err
	}
	page, err := db.Reminders(ctx, r, id, after, min(limit, driver.MaxPage))
	for _, m := range page {
		all = append(all, Reminder{m.Reminder, inbox.Of(n).Name(&m), time.UnixMicro(m.Due).UTC(), m.Repeat, m.Attempts, inbox.LastError(&m)})
	}
	return all, err
}

// CancelReminder deletes a reminder without starting its entity. If it is running, its changes are
// not committed. The same holds for the result of an open task or request. CancelReminder then waits
// up to a second for the entity's owner to confirm that it will not start the reminder.
func CancelReminder(ctx context.Context, n *troupe.Node, typ, id, name string) error {
	db, r, err := reminderStore(n, typ)
	if err != nil {
		return err
	}
	found, err := db.DeleteReminder(ctx, r, id, name)
	if err != nil {
		return err
	}
	inbox.Of(n).AnnounceCancellation(ctx, typ, id, name) // also if an earlier call, which failed, has deleted it
	if !found {
		return fmt.Errorf("%w: %.80q", ErrNoReminder, name)
	}
	return nil
}

func reminderStore(n *troupe.Node, typ string) (driver.Inbox, driver.TypeID, error) {
	r := driver.TypeID{Cluster: n.Name(), Type: typ}
	db := n.Store()
	if db == nil {
		return nil, r, ErrNoInbox
	}
	return db, r, driver.CheckTypeID(r)
}
