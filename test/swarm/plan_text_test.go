package swarm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

func (p *plan) String() string {
	return fmt.Sprintf("%d nodes, %d shards, %v, %+v", p.nodes, p.shards, p.enabled(slices.Sorted(maps.Keys(p.on))), p.options)
}

func (o *op) String() string {
	return fmt.Sprintf("%v: %s %d through node %d (%v) %v%v", o.at, o.kind, o.n, o.node, o.takes, o.effect, o.flow)
}

func (s fault) String() string {
	return fmt.Sprintf("%v: %s of node %d for %v", s.at, s.kind, s.node, s.lasts)
}

func (a *effect) String() string {
	if a == nil {
		return ""
	}
	text := fmt.Sprintf("%s@a%d", a.id, a.at)
	for _, mark := range []struct {
		on   bool
		text string
	}{
		{a.txn, "txn"},
		{a.v2, "v2"},
		{a.fail, "fail"},
		{a.flaky > 0, fmt.Sprint("flaky", a.flaky)},
		{a.slow > 0, a.slow.String()},
		{a.name != "", "name=" + a.name},
		{a.overlaps && a.group.txn, "overlaps"},
		{a.swap, "swap"},
		{a.cancels != nil, "cancels"},
		{a.ticket != nil, fmt.Sprint(a.ticket)},
	} {
		if mark.on {
			text += " " + mark.text
		}
	}
	for _, e := range a.next {
		text += fmt.Sprintf(" %s(%v%v%v%v)", e.via, e.callee, e.job, e.flow, e.to)
	}
	return text
}

func (j *job) String() string {
	if j == nil {
		return ""
	}
	return fmt.Sprintf("[%s %v fails=%d limit=%q %v]", j.id, j.takes, j.fails, j.key, j.effect)
}

func (f *flow) String() string {
	if f == nil {
		return ""
	}
	text := fmt.Sprintf("{%s %s", f.id, f.control)
	for _, s := range f.steps {
		text += fmt.Sprintf(" %s%v%v%v", s.kind, s.effects, s.jobs, s.flow)
	}
	return strings.ReplaceAll(text, "[]", "") + "}"
}
