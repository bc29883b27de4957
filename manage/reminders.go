package manage

import (
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
)

// reminderRoutes serves the reminders of one entity.
type reminderRoutes struct{ node *troupe.Node }

func (rr reminderRoutes) list(r *http.Request) (any, error) {
	q := r.URL.Query()
	limit, valid := limitOf(q)
	if q.Get("type") == "" || q.Get("id") == "" || !valid {
		return nil, badRequest("type and id are required, and limit must be from 1 to 1000")
	}
	page, err := deliver.Reminders(r.Context(), rr.node, q.Get("type"), q.Get("id"), q.Get("after"), limit)
	if len(page) == 0 {
		return adminjson.Reminders{Reminders: []deliver.Reminder{}}, err
	}
	return adminjson.Reminders{Reminders: page, Next: page[len(page)-1].Name}, err
}

func (rr reminderRoutes) cancel(r *http.Request) (any, error) {
	q := r.URL.Query()
	if q.Get("type") == "" || q.Get("id") == "" || q.Get("name") == "" {
		return nil, badRequest("type, id and name are required")
	}
	return messageBody{"The reminder is cancelled"}, deliver.CancelReminder(r.Context(), rr.node, q.Get("type"), q.Get("id"), q.Get("name"))
}
