package entityapi

import (
	"net/http"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/store/driver"
)

// inboxJSON is the response to GET /inbox.
type inboxJSON struct {
	Types []deliver.Backlog `json:"types"`
}

// Inbox serves the durable messages that wait for their entities.
type Inbox struct{ Node *troupe.Node }

// Backlogs returns the backlog of each type, as the latest background scans have found it.
func (in Inbox) Backlogs(*http.Request) (any, error) {
	return inboxJSON{append([]deliver.Backlog{}, deliver.Backlogs(in.Node)...)}, nil
}

// SetAside makes a dead letter of the failing message of an entity, so that its later messages can
// run.
func (in Inbox) SetAside(r *http.Request) (any, error) {
	to := driver.Message{Type: r.URL.Query().Get("type"), Entity: r.URL.Query().Get("id")}
	switch {
	case !strings.EqualFold(r.PostForm.Get("operation"), "SetAside"):
		return nil, web.NotSupported("SetAside")
	case to.Check() != nil:
		return nil, web.BadRequest("a valid type and id are required")
	}
	return web.Message("The message is set aside; the entity goes on within 30 s"), inbox.Of(in.Node).SetAside(r.Context(), to.Type, to.Entity)
}
