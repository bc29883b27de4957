package entityapi

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/manage/internal/workapi"
)

// A shownInventory is the response to GET /entity.
type shownInventory struct {
	adminjson.StoredEntity
	Tasks           []console.Task `json:"tasks"`
	MoreTasks       bool           `json:"moreTasks,omitempty"`
	DeadLetters     []shownLetter  `json:"deadLetters"`
	MoreDeadLetters bool           `json:"moreDeadLetters,omitempty"`
}

// showInventory reads an entity's state, its latest events, and the first few of each kind of its
// messages and tasks.
func showInventory(ctx context.Context, s storedReader) (doc shownInventory, _ error) {
	v, err := s.inventory().Read(ctx, storedItems)
	if err != nil {
		return doc, err
	}
	doc.Events, doc.Reminders, doc.Messages, doc.DeadLetters = []adminjson.StoredEvent{}, []deliver.Reminder{}, []adminjson.PendingMessage{}, []shownLetter{}
	doc.MoreReminders, doc.MoreMessages, doc.MoreTasks, doc.MoreDeadLetters = v.Reminders.More, v.Messages.More, v.Tasks.More, v.DeadLetters.More
	for _, m := range v.Reminders.Items {
		doc.Reminders = append(doc.Reminders, deliver.Reminder{
			Name: m.Reminder, Method: inbox.Of(s.node).Name(&m), Due: time.UnixMicro(m.Due).UTC(), Repeat: m.Repeat,
			Attempts: m.Attempts, Error: printable.Text(inbox.LastError(&m)),
		})
	}
	for _, m := range v.Messages.Items {
		doc.Messages = append(doc.Messages, s.describe(&m))
	}
	for _, m := range v.DeadLetters.Items {
		l := showLetter(s.node, m, true)
		l.Data = nil // the argument's excerpt is bounded
		doc.DeadLetters = append(doc.DeadLetters, l)
	}
	doc.Tasks, err = workapi.OpenTasks(ctx, s.node, v.Tasks.Items)
	err = cmp.Or(err, s.addJournal(ctx, &doc.StoredEntity))
	return doc, err
}

// Inventory shows all that the store has of one entity. It works for any type, also one that this
// node has not joined.
func (rr States) Inventory(r *http.Request) (any, error) {
	q := r.URL.Query()
	if q.Get("type") == "" || q.Get("id") == "" {
		return nil, web.BadRequest("type and id are required")
	}
	return showInventory(r.Context(), newStoredReader(rr.Node, q.Get("type"), q.Get("id")))
}
