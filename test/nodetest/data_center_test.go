//go:build full || acceptance

package nodetest

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
)

var (
	visitors = entity.Stored[int]("visitors")
	arrive   = entity.Method(visitors, "arrive", func(n *int, _ entity.Ctx, more int) (int, error) {
		*n += more
		return *n, nil
	})
)

// startInDataCenters starts a cluster on one store, with a node for each name.
func startInDataCenters(t *testing.T, names ...string) (nodes []*troupe.Node) {
	network, db := transport.NewMemory(), store.NewMemory()
	for i, name := range names {
		n, err := troupe.Start(t.Context(), troupe.Config{
			Listen: fmt.Sprint("127.0.0.1:", 9000+i), Seeds: []string{"127.0.0.1:9000"}, DataCenter: name,
			Transport: network, Store: db, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		if err := n.WhenUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func joinVisitors(t *testing.T, n *troupe.Node, ring *shard.Ring) *entity.Client[int] {
	c, err := visitors.Join(n, entity.Sharding{Shards: 4, Ring: ring})
	if err != nil {
		t.Fatal(err)
	}
	return c.WithTimeout(time.Minute)
}

func wantVisitors(t *testing.T, c *entity.Client[int], more, want int) {
	t.Helper()
	if got, err := arrive(t.Context(), c, "a", more); got != want || err != nil {
		t.Fatalf("after %d more: got %d, %v; want %d", more, got, err, want)
	}
}

func TestDurableTypeRunsInOneDataCenter(t *testing.T) {
	for name, rings := range map[string][2]*shard.Ring{"coordinators": {}, "ring first": {{}, nil}, "ring second": {nil, {}}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := startInDataCenters(t, "east", "east", "west")
				east, west := joinVisitors(t, nodes[0], rings[0]), joinVisitors(t, nodes[2], rings[1])
				wantVisitors(t, east, 1, 1)
				got, err := arrive(t.Context(), west, "a", 0)
				if err == nil || !strings.Contains(err.Error(), `in data center "east"`) {
					t.Fatalf("in the second data center: got %d, %v; want a refusal that names the first", got, err)
				}
				wantVisitors(t, east, 1, 2)

				_ = nodes[0].Leave(t.Context()) // the node that stays in the east is no host, so the handoff may fail
				time.Sleep(time.Minute)
				wantVisitors(t, west, 1, 3)
			})
		})
	}
}

func TestRingHasOneOwnerAcrossDataCenters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startInDataCenters(t, "east", "west")
		east, west := joinVisitors(t, nodes[0], &shard.Ring{}), joinVisitors(t, nodes[1], &shard.Ring{})
		for i := 1; i < 6; i++ {
			wantVisitors(t, east, 1, i)
			wantVisitors(t, west, 0, i)
			east, west = west, east
			time.Sleep(5 * time.Second)
		}
	})
}
