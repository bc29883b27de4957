package index

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/margin"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/shard"
)

// members tells a builder which nodes may change the entities of its type.
type members struct {
	callOnly bool // this node only reads the index
	self     troupe.ID
	region   shard.Region // nil in a sandbox

	mu       sync.Mutex
	view     *troupe.View
	removals margin.Watch
	changed  time.Time // when the list of members last did
}

// alone returns the members of a sandbox.
func alone() *members {
	return &members{changed: time.Now(), view: &troupe.View{Members: []troupe.Member{{Status: troupe.Up}}}}
}

// follow calls changed whenever the list of members or a status has changed.
func follow(n *troupe.Node, region shard.Region, changed func()) *members {
	m := &members{callOnly: callonly.Is(n), self: n.ID(), region: region, view: new(troupe.View), removals: margin.NewWatch(n.DowningMargin)}
	var before *troupe.View
	n.Subscribe(func(v *troupe.View) {
		m.see(before, v)
		same := before != nil && slices.EqualFunc(before.Members, v.Members, func(a, b troupe.Member) bool {
			return a.ID == b.ID && a.Status == b.Status
		})
		before = v
		if !same {
			changed()
		}
	})
	return m
}

func (m *members) see(before, v *troupe.View) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.EqualFunc(m.view.Members, v.Members, func(a, b troupe.Member) bool { return a.ID == b.ID }) {
		m.changed = time.Now()
	}
	m.view = v
	m.removals.See(time.Now(), before, v)
	m.removals.Settle(time.Now())
}

func (m *members) current() *troupe.View {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view
}

// changedSince reports whether other code may have been deployed since a time.
func (m *members) changedSince(t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.changed.After(t)
}

// has accepts nil.
func (m *members) has(id *troupe.ID) bool {
	return id != nil && slices.ContainsFunc(m.current().Members, func(member troupe.Member) bool { return member.ID == *id })
}

// allDeclare reports whether this node is up, and all members with the index have one version.
func (m *members) allDeclare(r *record, version string) bool {
	differs := func(id troupe.ID) bool { return r.Versions[id.String()] != version }
	return m.mayBuild("") && !slices.ContainsFunc(declaring(m.current(), r.Declarers), differs)
}

// mayBuild reports whether this node has a build, or can take it over. Two builders only waste work.
func (m *members) mayBuild(builder string) bool {
	v := m.current()
	available := func(node string) bool {
		return slices.ContainsFunc(v.Members, func(member troupe.Member) bool {
			return member.Status == troupe.Up && member.ID.String() == node && !slices.Contains(v.Unreachable, member.ID)
		})
	}
	return available(m.self.String()) && (builder == m.self.String() || !available(builder))
}

// blocker describes a node that may change entities without their entries, or returns "". host is nil unless it is known to.
func (m *members) blocker(ctx context.Context, declarers map[string]bool, unique bool) (why string, host *troupe.ID) {
	if m.region == nil {
		return "", nil
	}
	v := m.current()
	lacks := func(id troupe.ID) bool {
		asUnique, declares := declarers[id.String()]
		return !declares || asUnique != unique
	}
	if slices.ContainsFunc(v.Members, func(member troupe.Member) bool { return lacks(member.ID) }) {
		why, host = hostThat(lacks, m.region.ClusterStats(ctx))
	}
	return cmp.Or(why, m.removedThat(lacks)), host
}

func hostThat(lacks func(troupe.ID) bool, stats shard.ClusterStats) (why string, host *troupe.ID) {
	for _, r := range stats.Regions {
		if r.Hosts && lacks(r.Node) {
			return fmt.Sprintf("%v hosts the type and does not declare this index", r.Node.Address), &r.Node
		}
	}
	for _, s := range stats.Silent {
		if lacks(s.Node) {
			return fmt.Sprintf("%v has not said whether it hosts the type", s.Node.Address), nil
		}
	}
	return "", nil
}

func (m *members) removedThat(lacks func(troupe.ID) bool) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.removals.Settle(time.Now())
	known := slices.ContainsFunc(m.removals.Gone(), func(d margin.Departure) bool { return lacks(d.ID) })
	if known || time.Now().Before(m.removals.BlindUntil()) {
		return "a removed member may still be running, until the downing margin has passed"
	}
	return ""
}

// withDeclarer adds this node to the declarers, and drops former members once they are many.
func (m *members) withDeclarer(declarers map[string]bool, unique bool) map[string]bool {
	const spare = 16
	v := m.current()
	kept := declarers
	crowded := len(v.Members) > 0 && len(declarers) > 2*len(v.Members)+spare
	if crowded || declarers == nil {
		kept = map[string]bool{}
		for _, member := range declaring(v, declarers) {
			kept[member.String()] = declarers[member.String()]
		}
	}
	kept[m.self.String()] = unique
	return kept
}

func declaring(v *troupe.View, declarers map[string]bool) (ids []troupe.ID) {
	for _, member := range v.Members {
		if _, declares := declarers[member.ID.String()]; declares {
			ids = append(ids, member.ID)
		}
	}
	return ids
}
