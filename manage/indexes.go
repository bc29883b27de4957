package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/store"
)

// indexRoutes serves /indexes and /indexes/entries.
type indexRoutes struct {
	node  *troupe.Node
	guard guard
}

func (x indexRoutes) target(path string) target {
	if path != "/indexes" {
		return target{read: x.find}
	}
	return target{read: x.list, writes: map[string]func(http.ResponseWriter, *http.Request){http.MethodPut: x.rebuild, http.MethodDelete: x.drop}}
}

func (x indexRoutes) list(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	all, err := index.List(ctx, x.node)
	if err != nil {
		writeIndexError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, index.Listing{Indexes: all})
}

func (x indexRoutes) rebuild(w http.ResponseWriter, r *http.Request) {
	if asksForDryRun(r) {
		refuseDryRun(w)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	err := index.Rebuild(ctx, x.node, r.URL.Query().Get("type"), r.URL.Query().Get("name"))
	if err != nil {
		writeIndexError(w, err)
		return
	}
	writeMessage(w, http.StatusOK, "The index will be built again")
}

func (x indexRoutes) drop(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	done, err := index.Drop(ctx, x.node, r.URL.Query().Get("type"), r.URL.Query().Get("name"))
	if err != nil {
		writeIndexError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, index.Dropped{Done: done})
}

func (x indexRoutes) find(w http.ResponseWriter, r *http.Request) {
	if !x.guard.admitsToData(w, r) {
		return
	}
	q := r.URL.Query()
	limit, err := strconv.Atoi(cmp.Or(q.Get("limit"), "100"))
	reverse, notBool := strconv.ParseBool(cmp.Or(q.Get("reverse"), "false"))
	if cmp.Or(err, notBool) != nil || limit < 1 || limit > store.MaxPage {
		writeMessage(w, http.StatusBadRequest, "limit must be from 1 to 1000, and reverse true or false")
		return
	}
	reader := index.HostOf(x.node.Component, q.Get("type")).Reader(q.Get("name"))
	if reader == nil {
		writeMessage(w, http.StatusNotFound, fmt.Sprintf("this node declares no index %.100q of %.100q", q.Get("name"), q.Get("type")))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	found, err := reader.Page(ctx, index.TextQuery(q["prefix"], q.Get("from"), q.Get("to"), reverse, q.Get("after")), limit, changeWithin/2)
	if err != nil {
		writeIndexError(w, err)
		return
	}
	page := index.Matches{Entries: make([]index.Match, len(found.Entries)), Next: found.Next}
	for i, e := range found.Entries {
		page.Entries[i] = index.Match{ID: exactText(e.ID), QueryID: url.QueryEscape(e.ID), Key: jsonOrError(e.Key()), Value: jsonOrError(e.Value)}
		if e.Err != nil {
			page.Entries[i].Value = e.Err.Error()
		}
	}
	writeJSON(w, http.StatusOK, page)
}

func jsonOrError(v any) string {
	text, err := marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func writeIndexError(w http.ResponseWriter, err error) {
	status := http.StatusServiceUnavailable
	switch {
	case errors.Is(err, index.ErrUnknown):
		status = http.StatusNotFound
	case errors.Is(err, index.ErrDeclared):
		status = http.StatusConflict
	case errors.Is(err, store.ErrBadArgument):
		status = http.StatusBadRequest
	}
	writeMessage(w, status, err.Error())
}
