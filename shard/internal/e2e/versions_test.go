//go:build full || acceptance

package e2e_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

type (
	oldProfile struct{ Visits int }
	newProfile struct{ Visits, Points int }
)

// A visit returns the profile's points. The old code returns 0, and erases them.
var (
	oldProfiles = entity.Stored[oldProfile]("profile", entity.Removed("Points")) // so that a save shows where old code has run
	newProfiles = entity.Stored[newProfile]("profile")

	_ = entity.Method(oldProfiles, "visit", func(p *oldProfile, _ entity.Ctx, _ int) (int, error) {
		p.Visits++
		return 0, nil
	})
	visit = entity.Method(newProfiles, "visit", func(p *newProfile, _ entity.Ctx, points int) (int, error) {
		p.Visits++
		p.Points += points
		return p.Points, nil
	})
)

// Two of three nodes are upgraded. The old one then restarts, which makes it the youngest member, as in a rollback.
func TestACrashGivesNoNewFieldToRestartedOldCode(t *testing.T) {
	for name, sharding := range map[string]entity.Sharding{
		"coordinator": {},
		"least load":  {Strategy: placement.LeastLoad{}},
		"together":    {Strategy: placement.Together{}},
		"groups":      {Strategy: byTenant},
		"ring":        {Ring: &shard.Ring{}},
		"lazy ring":   {Ring: &shard.Ring{Lazy: true}},
	} {
		sharding.Shards = 60
		for _, victim := range []int{1, 2} { // node 1 is the coordinator by then
			t.Run(fmt.Sprint(name, "/", victim), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { crashBesideOldCode(t, sharding, victim) })
			})
		}
	}
}

func crashBesideOldCode(t *testing.T, sharding entity.Sharding, victim int) {
	db, version := store.NewMemory(), "1"
	c := troupetest.New(t, 3, func(n *troupe.Node) (context.Context, error) {
		if version == "1" {
			return entity.Join(t.Context(), n, sharding, oldProfiles)
		}
		return entity.Join(t.Context(), n, sharding, newProfiles)
	}, func(_ int, c *troupe.Config) { c.Store, c.AppVersion = db, version })
	restart := func(i int, with string) {
		version = with
		must(t, c.Restart(i))
		time.Sleep(3 * time.Second)
	}
	visitAll := func(points int) (sum int) {
		for i := range 60 {
			n, err := visit(t.Context(), newProfiles.From(c.App(3-victim)), fmt.Sprint(i), points)
			must(t, err)
			sum += n
		}
		return sum
	}
	restart(1, "2")
	restart(2, "2")
	visitAll(0)
	restart(0, "1")
	before := visitAll(1)
	c.Kill(victim)
	time.Sleep(time.Minute)
	if after := visitAll(0); before != 60 || after != 60 {
		t.Errorf("%d profiles had the new field before the crash, and %d after it; want 60", before, after)
	}
}

// A rollout is a cluster of eight, whose nodes start when a test says so.
type rollout struct {
	*troupetest.Cluster[context.Context]
	t       *testing.T
	version string
}

// forEachRollout starts the given number of nodes, with each kind of placement. Version 2 has the new code.
func forEachRollout(t *testing.T, nodes int, version string, test func(*rollout)) {
	for _, ring := range []*shard.Ring{nil, {}} {
		t.Run(fmt.Sprint(version, "/ring=", ring != nil), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, db, sharding := &rollout{t: t, version: version}, store.NewMemory(), entity.Sharding{Shards: 60, Ring: ring}
				// The shards are of equal size, so that a node's number of entities does not depend on which shards it gets.
				sharding.ShardOf = func(id string, shards int) int {
					n, _ := strconv.ParseUint(id, 10, 16)
					return int(n) % shards
				}
				r.Cluster = troupetest.New(t, 8, func(n *troupe.Node) (context.Context, error) {
					if r.version[0] == '2' {
						return entity.Join(t.Context(), n, sharding, newProfiles)
					}
					return entity.Join(t.Context(), n, sharding, oldProfiles)
				}, func(_ int, c *troupe.Config) { c.Store, c.AppVersion = db, r.version })
				for i := nodes; i < 8; i++ {
					must(t, r.Leave(i))
				}
				r.visitAll(1)
				test(r)
			})
		})
	}
}

func (r *rollout) start(version string, nodes ...int) {
	r.version = version
	for _, i := range nodes {
		must(r.t, r.Restart(i))
		time.Sleep(3 * time.Second)
	}
}

func (r *rollout) visitAll(points int) (sum int) {
	for i := range 600 {
		n, err := visit(r.t.Context(), newProfiles.From(r.App(0)), fmt.Sprint(i), points)
		must(r.t, err)
		sum += n
	}
	return sum
}

func TestCrashesInARollbackDoNotCrowdTheLastNewNode(t *testing.T) {
	forEachRollout(t, 4, "2", func(r *rollout) {
		r.start("1", 4, 5, 6, 7)
		for i := 1; i <= 3; i++ {
			r.Kill(i)
			time.Sleep(time.Minute)
			r.visitAll(0)
		}
		if onNewCode := r.visitAll(0); onNewCode > 300 {
			r.t.Errorf("the last new node has %d of 600 entities, want at most half", onNewCode)
		}
	})
}

func TestAnAutoscalersOldNodesGetNoNewField(t *testing.T) {
	for suffix, added := range map[string][]int{"": {2}, ".0.0+k8s.": {2, 3, 4}} {
		version := func(n string) string { return strings.Replace(n+suffix, "k8s.", "k8s.template"+n, 1) }
		forEachRollout(t, 2, version("2"), func(r *rollout) {
			r.start(version("1"), added...)
			must(r.t, r.Leave(1))
			if kept := r.visitAll(0); kept != 600 {
				r.t.Errorf("%d of 600 entities have kept the new field", kept)
			}
		})
	}
}

// The checklist for a rollback asks for a version above the last revision. Version 3 has the old code.
func TestARollbackFromARevisionToAHigherVersionSpreadsTheShards(t *testing.T) {
	forEachRollout(t, 4, "2.0.0+k8s.template", func(r *rollout) {
		for i := 1; i <= 3; i++ {
			r.start("3", 3+i)
			must(r.t, r.Leave(i))
			r.visitAll(0)
		}
		if onNewCode := r.visitAll(0); onNewCode > 200 {
			r.t.Errorf("the last new node has %d of 600 entities, want at most a third", onNewCode)
		}
		if hosted := len(newProfiles.From(r.App(0)).Region().Hosted()); hosted != 15 {
			r.t.Errorf("the last new node has %d of 60 shards, want a quarter", hosted)
		}
	})
}
