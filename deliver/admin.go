package deliver

import (
	"context"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/inbox"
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
		all = append(all, Backlog{
			Type: typ, Pending: st.Pending, Oldest: st.Oldest.UTC(), Entity: st.Entity, DeadLetters: st.DeadLetters,
			Problem: service.Problem(typ, st),
		})
	}
	return all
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
