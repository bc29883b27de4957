package manage

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/store"
)

// Reminders is the response to GET /reminders.
type Reminders struct {
	Reminders []deliver.Reminder `json:"reminders"`
	Next      string             `json:"next,omitempty"` // the value of ?after= for the next page
}

// reminderRoutes serves the reminders of one entity.
type reminderRoutes struct{ node *troupe.Node }

func (rr reminderRoutes) target() target {
	return target{read: rr.list, writes: map[string]func(http.ResponseWriter, *http.Request){http.MethodDelete: rr.cancel}}
}

func (rr reminderRoutes) list(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	limit, err := strconv.Atoi(cmp.Or(q.Get("limit"), "100"))
	if q.Get("type") == "" || q.Get("id") == "" || err != nil || limit < 1 || limit > store.MaxPage {
		writeMessage(w, http.StatusBadRequest, "type and id are required, and limit must be from 1 to 1000")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	switch page, err := deliver.Reminders(ctx, rr.node, q.Get("type"), q.Get("id"), q.Get("after"), limit); {
	case err != nil:
		writeReminderError(w, err)
	case len(page) == 0:
		writeJSON(w, http.StatusOK, Reminders{Reminders: []deliver.Reminder{}})
	default:
		writeJSON(w, http.StatusOK, Reminders{page, page[len(page)-1].Name})
	}
}

func (rr reminderRoutes) cancel(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	if q.Get("type") == "" || q.Get("id") == "" || q.Get("name") == "" {
		writeMessage(w, http.StatusBadRequest, "type, id and name are required")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	if err := deliver.CancelReminder(ctx, rr.node, q.Get("type"), q.Get("id"), q.Get("name")); err != nil {
		writeReminderError(w, err)
		return
	}
	writeMessage(w, http.StatusOK, "The reminder is cancelled")
}

func writeReminderError(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, deliver.ErrNoReminder), errors.Is(err, deliver.ErrNoReminders):
		writeMessage(w, http.StatusNotFound, err.Error())
	case errors.Is(err, store.ErrBadArgument):
		writeMessage(w, http.StatusBadRequest, err.Error())
	default:
		writeMessage(w, http.StatusServiceUnavailable, err.Error())
	}
}
