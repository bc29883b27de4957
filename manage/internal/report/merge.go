package report

import (
	"errors"
	"slices"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/manage/internal/display"
)

// add merges the report of one member. A missing report is a problem of its own, unless the member
// has no handler, is exiting, or could not be asked.
func (o *Overview) add(view *troupe.View, m troupe.Member, r Report) {
	n := NodeOverview{
		Address: m.Address.String(), UID: m.UID, Status: "NotJoined", Roles: m.Roles, Release: m.Release, Leader: m.ID == view.Leader,
		Reachable: m.ID == view.Self || view.Reachable(m.ID), Drained: r.Drained, At: r.At, Types: r.Types, Tasks: r.Tasks,
	}
	if m.Status != 0 {
		n.Status = m.Status.String()
	}
	if r.err != nil {
		n.Error = r.err.Error()
	}
	excused := errors.Is(r.err, errNoReporter) || errors.Is(r.err, errPaused) || m.Status == troupe.Exiting
	if r.err != nil && !excused {
		o.addProblem(o.Self, display.Wait{
			What: "member", Why: n.Address + " does not answer: " + n.Error, On: []display.Blocker{}, Act: "check its process and the network",
		})
	}
	for _, w := range r.Waits {
		o.addProblem(n.Address, w)
	}
	o.Nodes = append(o.Nodes, n)
	o.Limits = addLimits(o.Limits, r.Limits)
	o.Timeline = append(o.Timeline, r.Decisions...)
	o.Inbox = union(o.Inbox, r.Inbox, func(b deliver.Backlog) string { return b.Type })
	o.Projections = union(o.Projections, r.Projections, func(p adminjson.Projection) string { return p.Name })
}

// addProblem lists a node's wait once for the whole cluster. Nodes describe a shared problem with
// different numbers, so waits of one group count as the same even if their texts differ.
func (o *Overview) addProblem(node string, w display.Wait) {
	for i, p := range o.Problems {
		same := p.What == w.What && (p.Why == w.Why || sameGroup(p.About, w.About)) && slices.Equal(p.On, w.On)
		if !same {
			continue
		}
		if saysMore(w, p.Wait) {
			o.Problems[i].Wait = w
		}
		o.Problems[i].About.Held = max(p.About.Held, w.About.Held)
		if w.What == string(observe.WaitLimit) { // each node counts only its own work
			o.Problems[i].About.Held = p.About.Held + w.About.Held
		}
		o.Problems[i].Nodes = append(p.Nodes, node)
		return
	}
	at := len(o.Problems)
	if outage.Is(w.Why) { // the cause comes before what it causes on any node
		at = 0
	}
	o.Problems = slices.Insert(o.Problems, at, Problem{w, []string{node}})
}

// saysMore reports whether w describes a problem better than another node's description of it. The
// longer text normally wins, because only the node of a failing worker has its error.
func saysMore(w, other display.Wait) bool {
	if w.What == string(observe.WaitHanging) || w.What == waitCrashes { // it names the oldest attempt, or has seen the most
		return strings.TrimSuffix(w.Since, "Z") < strings.TrimSuffix(other.Since, "Z")
	}
	return len(w.Why) > len(other.Why)
}

// union appends the elements of more whose keys are not in list.
func union[T any](list, more []T, key func(T) string) []T {
	for _, x := range more {
		if !slices.ContainsFunc(list, func(y T) bool { return key(x) == key(y) }) {
			list = append(list, x)
		}
	}
	return list
}

// last returns the last n elements. It bounds the lists to which this package appends.
func last[T any](list []T, n int) []T { return list[max(len(list)-n, 0):] }
