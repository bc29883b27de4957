//go:build full || acceptance

package shard_test

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A numberedTell with a negative number only finds its entity's node.
type numberedTell struct{ N int }

type failedLeave struct {
	within    time.Duration
	firstWork time.Duration // the handler ignores its context
	fault     func(*troupetest.Cluster[*shard.Entities[any]])
}

// The leaving node has told one of its own entities more than that can handle, and goes on during the leave.
func TestALeaveWhoseHandoffFailsPassesOnItsMailboxes(t *testing.T) {
	type cluster = *troupetest.Cluster[*shard.Entities[any]]
	cutFrom := func(other int) func(cluster) {
		return func(c cluster) {
			c.Network().Cut(c.Address(3), c.Address(other))
			c.Network().Cut(c.Address(other), c.Address(3))
		}
	}
	// With a longer leave, the split brain resolver would see two failures far apart, and stop all nodes.
	const short = 5 * time.Second
	for name, leave := range map[string]failedLeave{
		"a handler is stuck":          {firstWork: time.Minute, fault: func(cluster) {}},
		"a peer is cut off":           {within: short, fault: cutFrom(1)},
		"the coordinator is cut off":  {within: short, fault: cutFrom(0)},
		"a peer has crashed":          {within: short, fault: func(c cluster) { c.Kill(1) }},
		"the coordinator has crashed": {within: short, fault: func(c cluster) { c.Kill(0) }},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, leave.run) })
	}
}

func (l failedLeave) run(t *testing.T) {
	var (
		mu      sync.Mutex
		handled []int
		host    atomic.Pointer[troupe.Node]
	)
	handle := func(n *troupe.Node, m numberedTell) {
		if m.N < 0 {
			host.Store(n)
			return
		}
		mu.Lock()
		handled = append(handled, m.N)
		mu.Unlock()
		if m.N == 0 {
			time.Sleep(l.firstWork)
		}
		time.Sleep(200 * time.Millisecond)
	}
	c := troupetest.New(t, 5, func(n *troupe.Node) (*shard.Entities[any], error) {
		start := func(*actor.Ctx[any]) (actor.Behavior[any], error) {
			return func(_ *actor.Ctx[any], m any) error { handle(n, m.(numberedTell)); return nil }, nil
		}
		return shard.Join(n, shard.Type[any]{Name: "steps", Start: start, Protocol: wire.MustProtocol[any](wire.Message("tell", numberedTell{}))})
	}, func(_ int, cfg *troupe.Config) { cfg.LeaveWithin = l.within })
	tell := func(from int, id string, n int) {
		if err := c.App(from).Ref(id).Tell(t.Context(), numberedTell{n}); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(10 * time.Second)
	var id string
	for i := 0; host.Load() != c.Node(3); i++ {
		id = strconv.Itoa(i)
		for from := range c.Size() { // so the handoff needs every node
			tell(from, id, -1)
		}
		time.Sleep(time.Second)
	}

	var sent []int
	tellNext := func() {
		tell(3, id, len(sent))
		sent = append(sent, len(sent))
	}
	for range 300 {
		tellNext()
	}
	l.fault(c)
	left := make(chan error)
	go func() { left <- c.Leave(3) }()
	for range 20 {
		time.Sleep(100 * time.Millisecond)
		tellNext()
	}
	if err := <-left; err == nil {
		t.Error("the handoff has not failed")
	}
	time.Sleep(3 * time.Minute)
	mu.Lock()
	defer mu.Unlock()
	if !slices.Equal(handled, sent) {
		t.Errorf("of %d messages, these were handled: %v", len(sent), handled)
	}
}
