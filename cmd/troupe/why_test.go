//go:build full || acceptance

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
)

var (
	carts = entity.Stored[int]("cart")
	add   = entity.Method(carts, "add", func(n *int, _ entity.Ctx, items int) (int, error) { *n += items; return *n, nil })
)

// withCarts runs a test under both placement authorities.
func withCarts(t *testing.T, test func(c *cluster, use func(id string))) {
	for name, ring := range map[string]*shard.Ring{"coordinator": nil, "ring": {}} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 3, func(c *cluster) {
				var client *entity.Client[int]
				for i := range 3 {
					var err error
					client, err = carts.Join(c.Node(i), entity.Sharding{Shards: 30, Ring: ring})
					c.check(err)
				}
				time.Sleep(30 * time.Second)
				test(c, func(id string) {
					_, err := add(c.t.Context(), client, id, 1)
					c.check(err)
					time.Sleep(time.Second) // the reply can overtake the host's report to the authority
				})
			})
		})
	}
}

const (
	active = " is in shard "
	idle   = "idle, starts on its next message"
	unused = "nothing is stored or active under this ID"
)

func (c *cluster) wantPlace(id, want string) {
	c.t.Helper()
	for node := range 3 {
		out := c.want(fmt.Sprintf("why cart %s --addr %d/ops", id, node), 0, want)
		if want != idle && strings.Contains(out, idle) || strings.Contains(out, "no known node") || strings.Contains(out, "unknown or moving") {
			c.t.Errorf("node %d, want %q: %s", node, want, out)
		}
	}
}

func TestWhyOfAnIdleEntity(t *testing.T) {
	withCarts(t, func(c *cluster, use func(string)) {
		ids := []string{"a", "b", "c", "d"}
		for _, id := range ids {
			c.wantPlace(id, unused)
			use(id)
			c.wantPlace(id, active)
		}
		time.Sleep(10 * time.Minute) // they are passivated
		for _, id := range ids {
			c.wantPlace(id, idle)
		}
	})
}

func TestWhyNamesAStalledDrain(t *testing.T) {
	withCarts(t, func(c *cluster, use func(string)) {
		for _, id := range []string{"a", "b", "c", "d"} {
			use(id)
		}
		c.want("drain "+node0, 0)
		c.want("drain "+node1, 0)
		time.Sleep(time.Minute)
		c.want("why", 0)
		c.want("drain --timeout 8s "+node2, exitTimeout)
		c.want("why", exitProblem, "drain: entity type cart: the drain of this node is stalled", "reported by: "+node2, "start or resume another node")
		if strings.HasSuffix(c.t.Name(), "ring") { // only a ring has placed its shard already
			c.wantPlace("z", unused)
		} else {
			c.wantPlace("z", "nothing is stored under this ID, and no node reports it as active")
		}
		c.want("resume "+node1, 0)
		time.Sleep(time.Minute)
		c.want("why", 0)
	})
}

func TestWhyOfAnUnusedIDWhileAMemberLacksTheType(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		for i := range 2 {
			_, err := carts.Join(c.Node(i), entity.Sharding{Shards: 30})
			c.check(err)
		}
		time.Sleep(30 * time.Second)
		c.want("why cart z", 0, unused)
	})
}

func TestWhyOfAMemberThatIsRemovedDuringTheRequest(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		time.Sleep(5 * time.Second)
		c.Partition(2)
		var all strings.Builder
		for len(c.Node(0).View().Members) == 3 {
			run(c.t.Context(), c, []string{"why"}, nil, &all, &all)
			time.Sleep(10 * time.Millisecond)
		}
		want := node2 + " was not checked: it was removed from the cluster"
		if !strings.Contains(all.String(), want) {
			c.t.Errorf("%q is missing in:\n%s", want, &all)
		}
	})
}
