package entityapi

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// Indexes serves the indexes of all entity types.
type Indexes struct{ Node *troupe.Node }

// List returns the stored indexes, and the progress of their builds.
func (x Indexes) List(r *http.Request) (any, error) {
	all, err := index.List(r.Context(), x.Node)
	return index.Listing{Indexes: all}, err
}

// Rebuild starts to build an index again.
func (x Indexes) Rebuild(r *http.Request) (any, error) {
	if web.AsksForDryRun(r) {
		return nil, web.ErrDryRun
	}
	return web.Message("The index will be built again"), index.Rebuild(r.Context(), x.Node, r.URL.Query().Get("type"), r.URL.Query().Get("name"))
}

// Drop deletes a part of an index that no member declares. The client repeats the request until the
// response says that it is done.
func (x Indexes) Drop(r *http.Request) (any, error) {
	done, err := index.Drop(r.Context(), x.Node, r.URL.Query().Get("type"), r.URL.Query().Get("name"))
	return index.Dropped{Done: done}, err
}

// Entries returns a page of an index's entries. An entry that cannot be decoded shows its error, so
// that it does not hide the others.
func (x Indexes) Entries(r *http.Request) (any, error) {
	q := r.URL.Query()
	limit, valid := web.LimitOf(q)
	reverse, err := strconv.ParseBool(cmp.Or(q.Get("reverse"), "false"))
	if err != nil || !valid {
		return nil, web.BadRequest("limit must be from 1 to 1000, and reverse true or false")
	}
	reader := index.HostOf(x.Node.Component, q.Get("type")).Reader(q.Get("name"))
	if reader == nil {
		return nil, web.WithStatus(http.StatusNotFound, "this node declares no index %.100q of %.100q", q.Get("name"), q.Get("type"))
	}
	found, err := reader.Page(r.Context(), index.TextQuery(q["prefix"], q.Get("from"), q.Get("to"), reverse, q.Get("after")), limit, web.Timeout/2)
	if err != nil {
		return nil, err
	}
	page := index.Matches{Entries: make([]index.Match, len(found.Entries)), Next: found.Next}
	for i, e := range found.Entries {
		page.Entries[i] = index.Match{ID: display.ExactText(e.ID), QueryID: url.QueryEscape(e.ID), Key: jsonOrError(e.Key()), Value: jsonOrError(e.Value)}
		if e.Err != nil {
			page.Entries[i].Value = e.Err.Error()
		}
	}
	return page, nil
}

func jsonOrError(v any) string {
	text, err := display.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(text)
}
