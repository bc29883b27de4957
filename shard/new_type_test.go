//go:build full || acceptance

package shard_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestTypeWorksWhileOlderMembersLackIt(t *testing.T) {
	for name, c := range map[string]struct {
		ring   *shard.Ring
		stored bool
	}{"coordinator": {}, "coordinator with a store": {stored: true}, "ring": {&shard.Ring{}, true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, d := clusterWithoutTypes(t, c.stored), declared{8, c.ring}
				youngest := d.join(t, cluster.Node(3))
				wantShardCount(t, 8, nil, youngest)
				oldest := d.join(t, cluster.Node(0))
				wantShardCount(t, 8, nil, youngest, oldest)
				if err := cluster.Leave(0); err != nil {
					t.Fatal(err)
				}
				wantShardCount(t, 8, nil, youngest)
			})
		})
	}
}

func TestOlderNodeThatJoinsLateCannotChangeTheDeclaration(t *testing.T) {
	for name, rings := range map[string][2]*shard.Ring{
		"coordinator": {}, "ring": {{}, {}}, "late ring": {nil, {}}, "late coordinator": {{}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := clusterWithoutTypes(t, rings[0] != nil || rings[1] != nil)
				accepted := declared{8, rings[0]}.join(t, cluster.Node(2))
				wantShardCount(t, 8, nil, accepted)
				late := declared{9, rings[1]}.join(t, cluster.Node(0))
				time.Sleep(10 * time.Second)
				wantShardCount(t, 8, nil, accepted)
				if shards := late.Region().Stats().Shards; len(shards) > 0 {
					t.Errorf("the late node hosts %v", shards)
				}
			})
		})
	}
}

func clusterWithoutTypes(t *testing.T, stored bool) *troupetest.Cluster[any] {
	db := store.NewMemory()
	return troupetest.New[any](t, 4, nil, func(_ int, cfg *troupe.Config) {
		if stored {
			cfg.Store = db
		}
	})
}
