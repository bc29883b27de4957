package manage

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/index"
)

// indexRoutes serves /indexes and /indexes/entries.
type indexRoutes struct {
	node  *troupe.Node
	guard guard
}

func (x indexRoutes) target(path string) target {
	if path != "/indexes" {
		return reading(x.find).behind(x.guard.admitsToData)
	}
	t := reading(x.list).on(http.MethodPut, x.rebuild)
	t.writes[http.MethodDelete] = endpoint(x.drop).within(time.Minute)
	return t
}

func (x indexRoutes) list(r *http.Request) (any, error) {
	all, err := index.List(r.Context(), x.node)
	return index.Listing{Indexes: all}, err
}

func (x indexRoutes) rebuild(r *http.Request) (any, error) {
	if asksForDryRun(r) {
		return nil, errDryRun
	}
	return messageBody{"The index will be built again"}, index.Rebuild(r.Context(), x.node, r.URL.Query().Get("type"), r.URL.Query().Get("name"))
}

func (x indexRoutes) drop(r *http.Request) (any, error) {
	done, err := index.Drop(r.Context(), x.node, r.URL.Query().Get("type"), r.URL.Query().Get("name"))
	return index.Dropped{Done: done}, err
}

func (x indexRoutes) find(r *http.Request) (any, error) {
	q := r.URL.Query()
	limit, valid := limitOf(q)
	reverse, err := strconv.ParseBool(cmp.Or(q.Get("reverse"), "false"))
	if err != nil || !valid {
		return nil, badRequest("limit must be from 1 to 1000, and reverse true or false")
	}
	reader := index.HostOf(x.node.Component, q.Get("type")).Reader(q.Get("name"))
	if reader == nil {
		return nil, withStatus(http.StatusNotFound, "this node declares no index %.100q of %.100q", q.Get("name"), q.Get("type"))
	}
	found, err := reader.Page(r.Context(), index.TextQuery(q["prefix"], q.Get("from"), q.Get("to"), reverse, q.Get("after")), limit, changeWithin/2)
	if err != nil {
		return nil, err
	}
	page := index.Matches{Entries: make([]index.Match, len(found.Entries)), Next: found.Next}
	for i, e := range found.Entries {
		page.Entries[i] = index.Match{ID: exactText(e.ID), QueryID: url.QueryEscape(e.ID), Key: jsonOrError(e.Key()), Value: jsonOrError(e.Value)}
		if e.Err != nil {
			page.Entries[i].Value = e.Err.Error()
		}
	}
	return page, nil
}

func jsonOrError(v any) string {
	text, err := marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(text)
}
