package manage

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
)

// Inbox is the response to GET /inbox.
type Inbox struct {
	Types []deliver.Backlog `json:"types"`
}

// DeadLetters is the response to GET /dead-letters. Keys and data are included only for a request
// with the token.
type DeadLetters struct {
	Letters []deliver.DeadLetter `json:"deadLetters"`
	Next    int64                `json:"next,omitempty"` // the value of ?after= for the next page
}

// inboxRoutes serves durable messages.
type inboxRoutes struct {
	node  *troupe.Node
	guard guard
	id    int64 // of the dead letter in the path
}

func routeInbox(n node, g guard, path string) target {
	node, ok := n.(*troupe.Node)
	id, err := strconv.ParseInt(strings.TrimPrefix(path, "/dead-letters/"), 10, 64)
	switch in := (inboxRoutes{node, g, id}); {
	case !ok:
	case path == "/inbox":
		return target{read: in.backlogs}
	case path == "/reminders":
		return reminderRoutes{node}.target()
	case path == "/dead-letters":
		return target{read: in.list}
	case err == nil && strings.HasPrefix(path, "/dead-letters/"):
		return target{read: in.one, writes: map[string]func(http.ResponseWriter, *http.Request){http.MethodPut: in.change}}
	}
	return target{}
}

func inboxWaits(n node) []troupe.Wait {
	if node, ok := n.(*troupe.Node); ok {
		return deliver.Waits(node)
	}
	return nil
}

func (in inboxRoutes) backlogs(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, http.StatusOK, Inbox{append([]deliver.Backlog{}, deliver.Backlogs(in.node)...)})
}

// read returns a page of dead letters, or writes an error.
func (in inboxRoutes) read(w http.ResponseWriter, r *http.Request, after int64, limit int) (page []deliver.DeadLetter, ok bool) {
	authorized := r.Header.Get("Authorization") != ""
	if authorized && !in.guard.admits(w, r) {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	page, err := deliver.DeadLetters(ctx, in.node, after, limit)
	if err != nil && !errors.Is(err, deliver.ErrNoInbox) {
		writeMessage(w, http.StatusServiceUnavailable, err.Error())
		return nil, false
	}
	for i := 0; !authorized && i < len(page); i++ {
		page[i].Error = withoutKey(page[i].Error, page[i].Key)
		page[i].Key, page[i].Data = "", nil
	}
	return page, true
}

func (in inboxRoutes) list(w http.ResponseWriter, r *http.Request) {
	after, afterErr := strconv.ParseInt(cmp.Or(r.URL.Query().Get("after"), "0"), 10, 64)
	limit, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("limit"), "100"))
	if afterErr != nil || err != nil || limit < 1 || limit > 1000 {
		writeMessage(w, http.StatusBadRequest, "after must be a dead letter's ID, and limit from 1 to 1000")
		return
	}
	if page, ok := in.read(w, r, after, limit); ok && len(page) == 0 {
		writeJSON(w, http.StatusOK, DeadLetters{Letters: []deliver.DeadLetter{}})
	} else if ok {
		writeJSON(w, http.StatusOK, DeadLetters{page, page[len(page)-1].ID})
	}
}

func (in inboxRoutes) one(w http.ResponseWriter, r *http.Request) {
	if page, ok := in.read(w, r, in.id-1, 1); ok && len(page) == 1 && page[0].ID == in.id {
		writeJSON(w, http.StatusOK, page[0])
	} else if ok {
		writeMessage(w, http.StatusNotFound, deliver.ErrNoDeadLetter.Error())
	}
}

func (in inboxRoutes) change(w http.ResponseWriter, r *http.Request) {
	form, ok := readForm(w, r)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	var done string
	var err error
	switch strings.ToLower(form("operation")) {
	case "retry":
		done, err = "The message is back in its inbox", deliver.Retry(ctx, in.node, in.id)
	case "discard":
		done, err = "The message is discarded", deliver.Discard(ctx, in.node, in.id)
	default:
		notSupported(w, "Retry or Discard")
		return
	}
	switch {
	case err == nil:
		writeMessage(w, http.StatusOK, done)
	case errors.Is(err, deliver.ErrNoDeadLetter), errors.Is(err, deliver.ErrNoInbox):
		writeMessage(w, http.StatusNotFound, err.Error())
	default:
		writeMessage(w, http.StatusServiceUnavailable, err.Error())
	}
}
