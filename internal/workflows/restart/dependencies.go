package restart

import (
	"strings"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file decides whether a step may depend on a dropped one. It may if it has begun after that
// step's end, with two exceptions. Different items of one Each are independent. And a failed run has
// recorded which steps its branches have reached after the errors that it has returned.

// dependencies has the steps that a plan has dropped so far.
type dependencies struct {
	causes, others endsByItem
	isCause        func(*runlog.Step) bool
	followsCause   func(step string) bool // nil if the run has not recorded that
}

func newDependencies(h *runlog.History, isCause func(*runlog.Step) bool) *dependencies {
	d := &dependencies{isCause: isCause}
	if h.Failure != nil && h.Failure.Certainty != runlog.Unrecorded {
		d.followsCause = h.Failure.Dependents.Matcher()
	}
	return d
}

// causesOf returns a function that reports whether the function has returned a step's error.
func causesOf(h *runlog.History) func(*runlog.Step) bool {
	if h.Failure == nil {
		return noStep
	}
	if h.Failure.Certainty == runlog.Unrecorded { // by release 0.4.0, so take the failures that no success has followed
		lastSuccess := 0
		for _, s := range h.Steps {
			if s.Succeeded() && s.Kind.HasEffect() && !s.Compensating {
				lastSuccess = max(lastSuccess, s.End.Order)
			}
		}
		return func(s *runlog.Step) bool { return s.Failed() && s.End.Order > lastSuccess }
	}
	isRecorded := h.Failure.Causes.Matcher()
	return func(s *runlog.Step) bool { return s.Failed() && isRecorded(s.Step) }
}

func (d *dependencies) add(dropped *runlog.Step) {
	if d.followsCause != nil && d.isCause(dropped) {
		d.causes.add(dropped)
	} else {
		d.others.add(dropped)
	}
}

func (d *dependencies) mayFollow(s *runlog.Step) bool {
	return d.others.anyBefore(s) || d.causes.anyBefore(s) && d.followsCause(s.Step)
}

// A level is one of the nested calls of Each that lead to a step.
type level struct {
	each string // the stored name of the call
	item string // the prefix of the step's item
}

// levelsOf returns the levels of a step, from the outermost. The log has only the prefix
// "NAME/INDEX/NAME/INDEX/", so each number after the first part counts as an index.
func levelsOf(s *runlog.Step) (levels []level) {
	offset := 0
	for part := range strings.SplitAfterSeq(s.Item(), "/") {
		isIndex := offset > 0 && len(part) > 1 && strings.Trim(part, "0123456789") == "/"
		if isIndex {
			levels = append(levels, level{s.Step[:offset], s.Step[:offset+len(part)]})
		}
		offset += len(part)
	}
	return levels
}

// inOtherItems reports whether two steps belong to different items of one Each.
func inOtherItems(a, b *runlog.Step) bool {
	x, y := levelsOf(a), levelsOf(b)
	for i := range min(len(x), len(y)) {
		if x[i] != y[i] {
			return x[i].each == y[i].each
		}
	}
	return false
}

// affectedItems returns the prefixes of the items that contain one of the steps.
func affectedItems(steps []*runlog.Step) map[string]bool {
	items := map[string]bool{}
	for _, s := range steps {
		for _, l := range levelsOf(s) {
			items[l.item] = true
		}
	}
	return items
}

// endsByItem has the earliest ends of some steps, by the prefix of each item that contains them.
// The whole function has the prefix "". It answers a query without looking at the steps, of which a
// run may have 10,000.
type endsByItem map[string]earliestEnds

// An end is when a step has ended. each names the Each through which the step belongs to an item,
// and is "" for the item's own steps.
type end struct {
	each  string
	order int // 0 for none
}

// earliestEnds has the earliest end, and the earliest with another value of each.
type earliestEnds [2]end

func (all *endsByItem) add(s *runlog.Step) {
	if *all == nil {
		*all = endsByItem{}
	}
	item := ""
	for _, l := range append(levelsOf(s), level{}) {
		(*all)[item] = (*all)[item].with(end{l.each, s.End.Order})
		item = l.item
	}
}

func (e earliestEnds) with(next end) earliestEnds {
	precedes := func(other end) bool { return other.order == 0 || next.order < other.order }
	switch {
	case precedes(e[0]) && next.each == e[0].each:
		e[0] = next
	case precedes(e[0]):
		e = earliestEnds{next, e[0]}
	case precedes(e[1]) && next.each != e[0].each:
		e[1] = next
	}
	return e
}

// anyBefore reports whether one of the steps had ended when s began, apart from those of other items.
func (all *endsByItem) anyBefore(s *runlog.Step) bool {
	item := ""
	for _, l := range append(levelsOf(s), level{}) {
		for _, e := range (*all)[item] {
			inSameEach := l.each != "" && e.each == l.each // the next level has those of the same item
			if e.order != 0 && e.order <= beginning(s) && !inSameEach {
				return true
			}
		}
		item = l.item
	}
	return false
}
