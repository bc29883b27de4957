package workapi

import (
	"fmt"
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// Limits serves the limits that a node has joined.
type Limits struct{ Node *troupe.Node }

// find returns the limit ?name=.
func (x Limits) find(r *http.Request) (work.Limit, error) {
	name := r.URL.Query().Get("name")
	if l := report.JoinedLimit(x.Node, name); l != nil {
		return l, nil
	}
	return nil, web.WithStatus(http.StatusNotFound, "This node has joined no limit with the name %.100q", name)
}

// Show returns a limit's numbers, its pauses and its changed keys.
func (x Limits) Show(r *http.Request) (any, error) {
	l, err := x.find(r)
	if err != nil {
		return nil, err
	}
	s, err := l.Status(r.Context(), true)
	for i, k := range s.Keys {
		s.Keys[i].Key = display.ExactText(string(k.Raw))
	}
	return s, err
}

// Change sets, resets, pauses or resumes a limit or one of its keys.
func (x Limits) Change(r *http.Request) (any, error) {
	l, err := x.find(r)
	if err != nil {
		return nil, err
	}
	if err := web.ReadForm(r); err != nil {
		return nil, err
	}
	c, err := parseLimitChange(r.URL.RawQuery, r.PostForm)
	if err != nil {
		return nil, web.BadRequest("%w", err)
	}
	err = l.Change(r.Context(), c)
	if entity.OutcomeOf(err) == entity.Rejected {
		return nil, web.WithStatus(http.StatusConflict, "%v", err)
	} else if err != nil {
		return nil, err
	}
	s, _ := l.Status(r.Context(), false) // it only adds to the message
	return web.Message(limitChanged(c, s)), nil
}

// limitChanged describes a change. It also names the other overrides, since one of them may still
// hold up the work.
func limitChanged(c limit.Change, s limit.Status) string {
	if s.Summary == "" {
		return "Done: " + c.String()
	}
	return fmt.Sprintf("Done: %v. The limit now: %s", c, s.Summary)
}
