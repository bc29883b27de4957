package entityapi

import (
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// Reminders serves the reminders of one entity.
type Reminders struct{ Node *troupe.Node }

// List returns a page of an entity's reminders, by name.
func (rr Reminders) List(r *http.Request) (any, error) {
	q := r.URL.Query()
	limit, valid := web.LimitOf(q)
	if q.Get("type") == "" || q.Get("id") == "" || !valid {
		return nil, web.BadRequest("type and id are required, and limit must be from 1 to 1000")
	}
	page, err := deliver.Reminders(r.Context(), rr.Node, q.Get("type"), q.Get("id"), q.Get("after"), limit)
	if len(page) == 0 {
		return adminjson.Reminders{Reminders: []deliver.Reminder{}}, err
	}
	return adminjson.Reminders{Reminders: page, Next: page[len(page)-1].Name}, err
}

// Cancel cancels one reminder.
func (rr Reminders) Cancel(r *http.Request) (any, error) {
	q := r.URL.Query()
	if q.Get("type") == "" || q.Get("id") == "" || q.Get("name") == "" {
		return nil, web.BadRequest("type, id and name are required")
	}
	return web.Message("The reminder is cancelled"), deliver.CancelReminder(r.Context(), rr.Node, q.Get("type"), q.Get("id"), q.Get("name"))
}
