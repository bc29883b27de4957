package deliver

import (
	"context"
	"fmt"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/outage"
)

// A Backlog describes the stored messages of one type in the whole cluster.
type Backlog struct {
	Type        string    `json:"type"`
	Pending     int       `json:"pending"`           // due and not yet handled
	Oldest      time.Time `json:"oldest,omitzero"`   // since when one of those is due
	Entity      string    `json:"entity,omitempty"`  // its recipient
	Problem     string    `json:"problem,omitempty"` // why it waits, if this node knows
	DeadLetters int       `json:"deadLetters"`
}

// Backlogs returns the node's latest measurement, which is normally under two seconds old, or 5 s for
// dead letters. It makes no query. It is empty on a node that has opened no type.
func Backlogs(n *troupe.Node) (all []Backlog) {
	service := inbox.Of(n)
	if service == nil {
		return nil
	}
	status := service.Status()
	for _, typ := range sorting.Keys(status) {
		st := status[typ]
		b := Backlog{Type: typ, Pending: st.Pending, Oldest: st.Oldest.UTC(), Entity: st.Entity, DeadLetters: st.DeadLetters}
		if st.Problem != nil {
			b.Problem = fmt.Sprintf("%.300v", st.Problem)
		} else if !service.Delivers(typ) && st.Pending > 0 {
			b.Problem = "the type is not joined on this node"
		}
		all = append(all, b)
	}
	return all
}

// Drops counts, by reason, the wake-ups and replies that this node did not pass on. They delay a
// message until the next poll but lose none.
func Drops(n *troupe.Node) map[string]uint64 {
	if service := inbox.Of(n); service != nil {
		return service.Drops()
	}
	return nil
}

// The kinds of wait that [Waits] reports.
const (
	WaitStore      troupe.WaitKind = "store"
	WaitInbox      troupe.WaitKind = outage.WaitInbox
	WaitDeadLetter troupe.WaitKind = "dead letters"
)

// WaitStoredWork is the kind of the entries in troupe.Node.Why for stored messages and reminders
// that will fail when they are due, such as those for a method that no node declares.
const WaitStoredWork = inbox.WaitStoredWork

// Waits reports a store outage, and the types that refuse sends, have dead letters or have a message that has been
// due for over 30 s. That includes a reminder that keeps failing on this node.
func Waits(n *troupe.Node) (waits []troupe.Wait) {
	const overdue = 30 * time.Second
	if o := inbox.Of(n).Outage(); o != nil {
		waits = append(waits, outage.Wait(o.Err.Error(), "restore the database; the work then resumes by itself", o.Since))
	}
	for _, b := range Backlogs(n) {
		if b.Pending > 0 && time.Since(b.Oldest) > overdue {
			why := fmt.Sprintf("%d durable messages of type %q are pending; the oldest is for %.80q", b.Pending, b.Type, b.Entity)
			if b.Problem != "" {
				why += fmt.Sprintf(": %q", b.Problem)
			}
			waits = append(waits, troupe.Wait{
				About: member.About{Type: b.Type, ID: b.Entity, Held: b.Pending, Group: "backlog"},
				What:  WaitInbox, Why: why, Since: b.Oldest, Act: "mend the cause of the error, or check that a node hosts the type and that no deployment is half finished, and look the entity up with /why?type=TYPE&id=ID",
			})
		}
		if b.DeadLetters > 0 {
			waits = append(waits, troupe.Wait{
				About: member.About{Type: b.Type, Held: b.DeadLetters, Group: "all", Actions: []string{"Retry", "Discard"}},
				What:  WaitDeadLetter, Why: fmt.Sprintf("%d durable messages of type %q could not be handled", b.DeadLetters, b.Type),
				Act: "read the errors with troupe dead-letters or at /dead-letters, then retry or discard them, by ID or with --type",
			})
		}
	}
	return slices.Concat(waits, inbox.Of(n).ReminderWaits(), inbox.Of(n).RefusalWaits())
}

// A DeadLetter is a stored message that was given up. It stays until it is retried or discarded.
// That of a repeating reminder is replaced when a later occurrence fails too.
type DeadLetter struct {
	ID       int64     `json:"id"`
	Type     string    `json:"type"`
	Entity   string    `json:"entity"`
	Key      string    `json:"key,omitempty"`
	Reminder string    `json:"reminder,omitempty"`
	Sent     time.Time `json:"sent"`
	Attempts int       `json:"attempts"`
	Error    string    `json:"error"`
	Data     []byte    `json:"data,omitempty"` // the type's Protocol decodes it
}

// ErrNoDeadLetter means that there is no dead letter with that ID.
const ErrNoDeadLetter = inbox.ErrNoDeadLetter

// DeadLetters returns up to limit, and at most 1,000, of the cluster's dead letters with IDs above
// after. Large messages shorten the page; only an empty one is the last.
func DeadLetters(ctx context.Context, n *troupe.Node, after int64, limit int) (letters []DeadLetter, err error) {
	db := n.Store()
	if db == nil {
		return nil, ErrNoInbox
	}
	page, err := db.DeadLetters(ctx, n.Name(), after, min(limit, 1000))
	if err != nil {
		return nil, err
	}
	for _, m := range page {
		letters = append(letters, DeadLetter{m.ID, m.Type, m.Entity, m.Key, m.Reminder, time.UnixMicro(m.Sent).UTC(), m.Attempts, inbox.LastError(&m), m.Data})
	}
	return letters, nil
}

// Retry moves a dead letter to the end of its entity's inbox, with a new set of attempts. That of a reminder
// makes the reminder due. If that was cancelled or replaced, Retry discards the dead letter and returns [ErrNoReminder].
func Retry(ctx context.Context, n *troupe.Node, id int64) error { return remove(ctx, n, id, true) }

// Discard deletes a dead letter.
func Discard(ctx context.Context, n *troupe.Node, id int64) error { return remove(ctx, n, id, false) }

func remove(ctx context.Context, n *troupe.Node, id int64, retry bool) error {
	service := inbox.Of(n)
	if service == nil {
		return ErrNoInbox
	}
	return service.Remove(ctx, id, retry)
}
