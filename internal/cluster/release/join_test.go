package release_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/cluster/release/releasetest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// startReleases starts a node for each release. A restarted node gets its element's value at that time.
func startReleases(t *testing.T, releases []string, options ...troupetest.Option) *cluster {
	t.Helper()
	publish := func(i int, cfg *troupe.Config) { releasetest.Publish(cfg, releases[i]) }
	return troupetest.New(t, len(releases), gateOf, append(options, publish)...)
}

// join starts one more node, whose only seed is the given member.
func join(t *testing.T, c *cluster, through int, published string) *troupe.Node {
	t.Helper()
	cfg := troupe.Config{
		Listen: fmt.Sprint("127.0.0.2:", 1+through), Seeds: []string{c.Address(through).String()}, JoinAnyway: true,
		Transport: c.Network(), Log: slog.New(slog.DiscardHandler),
	}
	releasetest.Publish(&cfg, published)
	n, err := troupe.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	return n
}

func isUp(n *troupe.Node) bool {
	self, _ := n.View().SelfMember()
	return n.Err() == nil && self.Status == troupe.Up
}

func TestTooDistantReleaseIsRefused(t *testing.T) {
	for _, tt := range []struct {
		name    string
		members []string // the joiner asks the first
		joiner  string
		advice  string // empty if it is accepted
	}{
		{"upgrade", []string{"0.6.0", "0.6.1"}, "0.7.0", ""},
		{"rollback", []string{"0.7.0", "0.7.0"}, "0.6.0", ""},
		{"major version", []string{"0.14.0"}, "1.0.0", ""},
		{"upgrade to 0.14.0", []string{"0.13.0", "0.13.1"}, "0.14.0", release.FullStopAdvice},
		{"rollback from 0.14.0", []string{"0.14.0", "0.14.0"}, "0.13.0", release.FullStopAdvice},
		{"too new", []string{"0.5.0"}, "0.7.0", "upgrade the cluster through"},
		{"too old", []string{"0.7.0"}, "0.5.0", "upgrade this node"},
		{"too new for a seed without a release", []string{""}, "0.6.0", "upgrade the cluster through"},
		{"without a release", []string{"0.6.0"}, "", "upgrade this node"},
		{"too new for another member", []string{"0.6.0", "0.5.0"}, "0.7.0", "upgrade the cluster through"},
		{"too new for another member without a release", []string{"0.5.0", ""}, "0.6.0", "upgrade the cluster through"},
		{"too old for another member", []string{"0.6.0", "0.7.0"}, "0.5.0", "upgrade this node"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startReleases(t, tt.members)
				n := join(t, c, 0, tt.joiner)
				time.Sleep(30 * time.Second)
				if tt.advice == "" {
					if !isUp(n) {
						t.Fatalf("the joiner is not up: %v", n.Err())
					}
					return
				}
				if err := n.Err(); !errors.Is(err, troupe.ErrRefused) || !strings.Contains(err.Error(), tt.advice) {
					t.Errorf("the joiner ends with %v, want ErrRefused with %q", err, tt.advice)
				}
				if v := c.Node(0).View(); len(v.Members) != len(tt.members) || len(v.Departed) > 0 {
					t.Errorf("the joiner has been a member: %+v", v)
				}
			})
		})
	}
}

func TestCallOnlyNodeIsRefusedByAnOldCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startReleases(t, []string{releasetest.Previous})
		n, err := troupe.Start(t.Context(), troupe.Config{
			Listen: "127.0.0.2:1", Seeds: []string{c.Address(0).String()}, CallOnly: true,
			Transport: c.Network(), Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Kill()
		err = n.WhenUp(t.Context())
		if !errors.Is(err, troupe.ErrRefused) || !strings.Contains(err.Error(), release.FullStopAdvice) {
			t.Errorf("WhenUp = %v, want ErrRefused with %q", err, release.FullStopAdvice)
		}
	})
}

func TestMemberExplainsARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startReleases(t, []string{"0.6.0", "0.7.0"})
		<-join(t, c, 0, "0.5.0").Done()
		if why := fmt.Sprint(c.Node(0).Why()); !strings.Contains(why, "0.5.0 cannot join a member of 0.7.0") {
			t.Errorf("Why = %s, want the refusal", why)
		}
	})
}

// The following cases are from other systems' public bug reports.

// github.com/etcd-io/etcd/issues/11385: three releases meet in one cluster.
func TestDistantReleasesJoinAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startReleases(t, []string{"0.6.0", "0.6.0", "0.6.0"})
		older, newer := join(t, c, 1, "0.5.0"), join(t, c, 2, "0.7.0")
		for range 600 {
			time.Sleep(100 * time.Millisecond)
			if isUp(older) && isUp(newer) {
				t.Fatal("0.5.0 and 0.7.0 are both up")
			}
		}
		for _, n := range []*troupe.Node{older, newer} {
			if !isUp(n) && !errors.Is(n.Err(), troupe.ErrRefused) {
				t.Errorf("%v is not up and has the error %v, want ErrRefused", n.ID(), n.Err())
			}
		}
		for i := range c.Size() {
			if !isUp(c.Node(i)) {
				t.Errorf("member %d is no longer up: %v", i, c.Node(i).Err())
			}
		}
	})
}

// Two refused nodes must not take a small cluster with them, as its lost majority.
func TestDistantReleasesJoinASmallClusterAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startReleases(t, []string{"0.6.0", "0.6.0"})
		older, newer := join(t, c, 0, "0.5.0"), join(t, c, 1, "0.7.0")
		time.Sleep(2 * time.Minute)
		if isUp(older) && isUp(newer) {
			t.Error("0.5.0 and 0.7.0 are both up")
		}
		if !isUp(c.Node(0)) || !isUp(c.Node(1)) {
			t.Errorf("the members end with %v and %v", c.Node(0).Err(), c.Node(1).Err())
		}
	})
}

// github.com/cockroachdb/cockroach/issues/26852: the upgrade skips a node that is briefly unreachable.
// github.com/cockroachdb/cockroach/issues/66468: a node that is long gone blocks it for ever.
func TestUnreachableOldMemberClosesTheGateUntilItIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startReleases(t, []string{"0.15.0", "0.15.0", "0.14.0"})
		old := c.Node(2).ID()
		c.Partition(2)
		wasUnreachable := false
		for range 1200 {
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			view := c.Node(0).View()
			_, member := view.Member(old)
			wasUnreachable = wasUnreachable || slices.Contains(view.Unreachable, old)
			if open := c.App(0).AllHave(release.Next); open == member {
				t.Fatalf("the gate is open: %v, with the members %+v", open, view.Members)
			}
		}
		if !wasUnreachable {
			t.Error("the old member was never unreachable")
		}
		wantGates(t, c, "after the removal", true)
	})
}

// github.com/cockroachdb/cockroach/issues/24670: an old node joins just as the upgrade is finalized.
func TestGatesCloseBeforeAnOldNodeIsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startReleases(t, slices.Repeat([]string{"0.15.0"}, 7))
		old := join(t, c, 6, "0.14.0")
		for !isUp(old) && old.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		for i := range c.Size() {
			if c.App(i).AllHave(release.Next) {
				t.Errorf("the gate of node %d is open; the old node has the error %v", i, old.Err())
			}
		}
	})
}

// github.com/apache/cassandra/pull/2968: a patch upgrade is taken for one from the last major version.
func TestGateStaysOpenInALaterUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		releases := slices.Repeat([]string{"0.15.0"}, 4)
		c := startReleases(t, releases)
		for _, next := range []string{"0.15.1", "0.16.0"} {
			for i := range releases {
				witness := (i + 1) % len(releases)
				stop := c.Node(witness).Subscribe(func(v *troupe.View) {
					if !c.App(witness).AllHave(release.Next) {
						t.Errorf("the gate has closed, with the members %+v", v.Members)
					}
				})
				releases[i] = next
				restart(t, c, i)
				stop()
			}
		}
	})
}

// github.com/etcd-io/etcd/issues/11716: a stored version refuses the nodes after a full stop.
func TestFullStopSkipsReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, releases := store.NewMemory(), []string{"", "", ""}
		c := startReleases(t, releases, func(_ int, cfg *troupe.Config) { cfg.Store, cfg.Seeds = db, nil })
		for _, next := range []string{"0.17.0", "0.15.0"} {
			for i := range releases {
				c.Kill(i)
				releases[i] = next
			}
			for i := range releases {
				restart(t, c, i)
			}
			wantGates(t, c, "after the start of "+next, true)
		}
	})
}

// github.com/elastic/cloud-on-k8s/issues/1792: the last old node has crashed, and the upgrade is stuck.
func TestCrashedMemberDoesNotRefuseItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		releases := []string{"0.15.0", "0.15.0", "0.14.0"}
		c := startReleases(t, releases, func(_ int, cfg *troupe.Config) { cfg.NoCrashDetection = true })
		c.Kill(2)
		releases[2] = "0.16.0"
		restart(t, c, 2)
	})
}
