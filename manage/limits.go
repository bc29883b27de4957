package manage

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
)

func limitsOf(n *troupe.Node) (all []adminjson.LimitOverview) {
	for _, s := range observe.Of(n).Limits.Read() {
		all = append(all, adminjson.LimitOverview{Name: s.Name, Numbers: []string{s.Numbers}, Held: s.Held, Waiting: s.Waiting})
	}
	return all
}

// addLimits adds one node's limits to a list that is sorted by name.
func addLimits(all, more []adminjson.LimitOverview) []adminjson.LimitOverview {
	for _, l := range more {
		i, found := slices.BinarySearchFunc(all, l.Name, func(l adminjson.LimitOverview, name string) int { return strings.Compare(l.Name, name) })
		if !found {
			all = slices.Insert(all, i, adminjson.LimitOverview{Name: l.Name})
		}
		sum := &all[i]
		sum.Numbers = union(sum.Numbers, l.Numbers, func(numbers string) string { return numbers })
		sum.Held, sum.Waiting = sum.Held+l.Held, sum.Waiting+l.Waiting
	}
	return all
}

// addOverrides asks each limit what applies, because the nodes report only their declarations.
func addOverrides(ctx context.Context, n *troupe.Node, all []adminjson.LimitOverview) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var asking sync.WaitGroup
	for i := range all {
		asking.Go(func() { addOverridesOf(ctx, &all[i], joinedLimit(n, all[i].Name)) })
	}
	asking.Wait()
}

func addOverridesOf(ctx context.Context, l *adminjson.LimitOverview, joined work.Limit) {
	if joined == nil {
		l.Overrides = "overrides unknown: this node has not joined the limit"
		return
	}
	s, err := joined.Status(ctx, false)
	if err != nil {
		l.Overrides = "overrides unknown: " + err.Error()
		return
	}
	l.Overrides = s.Summary
	if s.Numbers != s.Declared {
		l.Numbers = []string{s.Numbers}
	}
}

// joinedLimit returns nil unless the node has joined the limit. It creates no endpoint for an unknown name.
func joinedLimit(n *troupe.Node, name string) work.Limit {
	if !slices.ContainsFunc(limitsOf(n), func(l adminjson.LimitOverview) bool { return l.Name == name }) {
		return nil
	}
	return work.EndpointOf(n.Component, name).Limit()
}

func routeLimits(n *troupe.Node) target {
	on := func(serve func(*http.Request, work.Limit) (any, error)) endpoint {
		return func(r *http.Request) (any, error) {
			name := r.URL.Query().Get("name")
			l := joinedLimit(n, name)
			if l == nil {
				return nil, withStatus(http.StatusNotFound, "This node has joined no limit with the name %.100q", name)
			}
			return serve(r, l)
		}
	}
	return reading(on(showLimit)).on(http.MethodPut, on(changeLimit))
}

func showLimit(r *http.Request, l work.Limit) (any, error) {
	s, err := l.Status(r.Context(), true)
	for i, k := range s.Keys {
		s.Keys[i].Key = exactText(string(k.Raw))
	}
	return s, err
}

func changeLimit(r *http.Request, l work.Limit) (any, error) {
	if err := readForm(r); err != nil {
		return nil, err
	}
	c, err := parseLimitChange(r.URL.RawQuery, r.PostForm)
	if err != nil {
		return nil, badRequest("%w", err)
	}
	err = l.Change(r.Context(), c)
	if entity.OutcomeOf(err) == entity.Rejected {
		return nil, withStatus(http.StatusConflict, "%v", err)
	} else if err != nil {
		return nil, err
	}
	s, _ := l.Status(r.Context(), false) // it only adds to the message
	return messageBody{limitChanged(c, s)}, nil
}

// busiestKeys adds up the nodes' counts, and returns the first few keys of each limit.
func busiestKeys(limits []adminjson.LimitOverview, reports []report) (all []console.BusyKey) {
	const atMost = 5
	for _, l := range limits {
		var keys []work.BusyKey
		for _, r := range reports {
			keys = append(keys, r.BusyKeys[l.Name]...)
		}
		for _, k := range work.Busiest(keys, atMost) {
			shown := console.BusyKey{Limit: l.Name, Key: fmt.Sprintf("(hash %016x)", k.Hash), Waiting: k.Waiting, Paused: k.Paused}
			if k.Name != nil {
				shown.Key, shown.QueryKey = exactText(string(k.Name)), new(url.QueryEscape(string(k.Name)))
			}
			all = append(all, shown)
		}
	}
	return all
}

// limitChanged also names the other overrides, since one of them may still hold up the work.
func limitChanged(c limit.Change, s limit.Status) string {
	if s.Summary == "" {
		return "Done: " + c.String()
	}
	return fmt.Sprintf("Done: %v. The limit now: %s", c, s.Summary)
}
