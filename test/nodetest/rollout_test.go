//go:build full || acceptance

package nodetest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// A round uses a node once and checks the outcome.
type round func(context.Context) error

// A release joins the types of a program's old or new version. Its round is nil if the node takes no requests.
type release func(n *troupe.Node, upgraded bool) (round, error)

// roundWithin bounds a round in virtual time. It is less than a downing margin, so no round may wait for one.
const roundWithin = 6 * time.Second

// A rollout is a cluster of three under load, whose nodes are replaced one at a time.
type rollout struct {
	*troupetest.Cluster[round]
	t        *testing.T
	upgraded atomic.Bool // the version of the next node to start
	stops    [3]func()
}

func startRollout(t *testing.T, r release) *rollout {
	c, db := &rollout{t: t}, store.NewMemory()
	setup := func(n *troupe.Node) (round, error) { return r(n, c.upgraded.Load()) }
	withStore := func(_ int, cfg *troupe.Config) { cfg.Store = db }
	c.Cluster = troupetest.New(t, len(c.stops), setup, withStore)
	for i := range c.stops {
		c.load(i)
	}
	t.Cleanup(func() {
		for _, stop := range c.stops {
			stop()
		}
	})
	return c
}

// load repeats the round of node i, at least once, until stops[i] is called.
func (c *rollout) load(i int) {
	use := c.App(i)
	stopping, stop := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	c.stops[i] = func() { stop(); <-stopped }
	go func() {
		defer close(stopped)
		for more := use != nil; more; more = stopping.Err() == nil {
			ctx, cancel := context.WithTimeout(context.Background(), roundWithin)
			err := use(ctx)
			cancel()
			if err != nil {
				c.t.Errorf("node %d: %v\n%s", i, err, c.Node(i).Why())
				return
			}
			time.Sleep(400 * time.Millisecond)
		}
	}()
}

// deploy replaces nodes in the given order. Like a load balancer, it lets a node's requests end first.
func (c *rollout) deploy(upgraded bool, nodes ...int) {
	c.upgraded.Store(upgraded)
	for _, i := range nodes {
		c.t.Logf("replace node %d; upgraded: %t", i, upgraded)
		c.stops[i]()
		if err := c.Restart(i); err != nil {
			c.t.Fatal(err)
		}
		c.load(i)
		time.Sleep(3 * time.Second)
	}
}

// eachRollout deploys a new version, rolls it back, and deploys it again, which shows what was kept.
func eachRollout(t *testing.T, newRelease func(*testing.T) release) {
	for _, tt := range []struct{ forward, back []int }{
		{[]int{0, 1, 2}, []int{2, 0, 1}}, // the youngest goes back first, and then the coordinator
		{[]int{1}, []int{1}},
	} {
		t.Run(fmt.Sprint("upgrade ", tt.forward, " roll back ", tt.back), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startRollout(t, newRelease(t))
				c.deploy(true, tt.forward...)
				c.deploy(false, tt.back...)
				c.deploy(true, 2)
			})
		})
	}
}
