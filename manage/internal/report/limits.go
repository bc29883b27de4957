package report

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/manage/internal/display"
)

// limitsOf returns the limits that a node has joined, with their declared numbers.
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
		asking.Go(func() { addOverridesOf(ctx, &all[i], JoinedLimit(n, all[i].Name)) })
	}
	asking.Wait()
}

// addOverridesOf replaces a limit's declared numbers with those that apply. joined is nil if this
// node has not joined the limit.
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

// JoinedLimit returns a limit, or nil if the node has not joined it. The name comes from a request,
// so it must not create an endpoint for an unknown one.
func JoinedLimit(n *troupe.Node, name string) work.Limit {
	if !slices.ContainsFunc(limitsOf(n), func(l adminjson.LimitOverview) bool { return l.Name == name }) {
		return nil
	}
	return work.EndpointOf(n.Component, name).Limit()
}

// busiestKeys adds up the nodes' counts, and returns the first few keys of each limit.
func busiestKeys(limits []adminjson.LimitOverview, reports []Report) (all []console.BusyKey) {
	const atMost = 5
	for _, l := range limits {
		var keys []work.BusyKey
		for _, r := range reports {
			keys = append(keys, r.BusyKeys[l.Name]...)
		}
		for _, k := range work.Busiest(keys, atMost) {
			shown := console.BusyKey{Limit: l.Name, Key: fmt.Sprintf("(hash %016x)", k.Hash), Waiting: k.Waiting, Paused: k.Paused}
			if k.Name != nil {
				shown.Key, shown.QueryKey = display.ExactText(string(k.Name)), new(url.QueryEscape(string(k.Name)))
			}
			all = append(all, shown)
		}
	}
	return all
}
