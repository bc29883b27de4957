//go:build full || acceptance

package relay

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/testing/linktest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/transport"
)

// A slowRelay delays each request and each answer by a time that may depend on its size.
type slowRelay struct {
	driver.Relay
	delay func(bytes int) time.Duration
}

func (s slowRelay) Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) ([][]byte, string, error) {
	var sent, received int
	for _, data := range out {
		sent += len(data)
	}
	wake.Sleep(ctx, s.delay(sent))
	in, next, err := s.Relay.Exchange(ctx, mailbox, cursor, out)
	if err != nil {
		return nil, "", err
	}
	for _, data := range in {
		received += len(data)
	}
	wake.Sleep(ctx, s.delay(received))
	return in, next, ctx.Err()
}

func TestASlowDatabaseEndsNoNode(t *testing.T) {
	for _, millis := range tier.Size([]int64{1200}, []int64{300, 450, 700, 1200, 2000, 3500}) {
		simulate(t, fmt.Sprint(millis), func(p *platform) {
			var roundTrip atomic.Int64
			p.configure = func(c *troupe.Config) {
				delay := func(int) time.Duration { return time.Duration(roundTrip.Load()) * time.Millisecond / 2 }
				c.Transport = transport.Relay{Store: slowRelay{c.Store.(driver.Relay), delay}}
			}
			all := p.start(3)
			_ = p.underLoad(func() {
				roundTrip.Store(millis)
				time.Sleep(2 * time.Minute)
				roundTrip.Store(0)
				time.Sleep(10 * second)
			})
			p.checkWhole(all)
		})
	}
}

// Each node's connection carries 500 kB a second, and all nodes send a large frame to all others at once.
func TestABurstOfLargeFramesPassesASlowConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := slowRelay{store.NewMemory(), func(bytes int) time.Duration { return time.Duration(bytes) * 2 * time.Microsecond }}
		nodes := map[transport.Endpoint]*linktest.Recorder{}
		for range 8 {
			node, got := open(t, db)
			nodes[node] = got
		}
		for from := range nodes {
			for to := range nodes {
				if from != to {
					must(t, from.Send(to.Self(), peerlink.User, make([]byte, 300_000)))
				}
			}
		}
		time.Sleep(15 * second)
		for _, got := range nodes {
			got.UntilFrames(t, len(nodes)-1)
		}
	})
}
