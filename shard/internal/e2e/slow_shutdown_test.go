//go:build full || acceptance

package e2e_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// A blockedHost is a cluster in which one entity's method ignores its context. As in a real program,
// that method ends only with its node.
type blockedHost struct {
	*troupetest.Cluster[*entity.Client[int]]
	host    int
	blocked atomic.Bool
	probe   entity.Op[int, entity.None, bool] // reports whether the blocked method is still running
}

func newBlockedHost(t *testing.T, sharding entity.Sharding) *blockedHost {
	b, db := new(blockedHost), store.NewMemory()
	devices := entity.InMemory[int]("device")
	block := entity.Method(devices, "block", func(*int, entity.Ctx, entity.None) (none entity.None, _ error) {
		b.blocked.Store(true)
		defer b.blocked.Store(false)
		<-b.Node(b.host).Done()
		return none, nil
	})
	b.probe = entity.Method(devices, "probe", func(*int, entity.Ctx, entity.None) (bool, error) {
		return b.blocked.Load(), nil
	})
	sharding.Shards = 1
	b.Cluster = troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[int], error) {
		return devices.Join(n, sharding)
	}, func(_ int, c *troupe.Config) { c.Store = db })
	time.Sleep(5 * time.Second)

	_, err := b.probe(t.Context(), b.App(0), "d", entity.None{})
	must(t, err)
	for i := range b.Size() {
		if len(b.App(i).Region().Hosted()) > 0 {
			b.host = i
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err = block(ctx, b.App(0), "d", entity.None{})
	if !b.blocked.Load() {
		t.Fatalf("the method is not blocked: %v", err)
	}
	return b
}

// awaitSuccessor calls the entity from another node until a new instance answers. It reports whether the old
// instance was still running then.
func (b *blockedHost) awaitSuccessor(t *testing.T, within time.Duration) (overlaps bool) {
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	overlaps, err := b.probe(ctx, b.App((b.host+1)%3), "d", entity.None{})
	if err != nil {
		t.Fatalf("no successor has answered within %v: %v", within, err)
	}
	return overlaps
}

func TestNoSuccessorStartsWhileAStoppingNodeWaitsForTheEntity(t *testing.T) {
	for name, sharding := range map[string]entity.Sharding{
		"coordinator": {},
		"ring":        {Ring: &shard.Ring{}},
		"short lease": {Ring: &shard.Ring{Lease: time.Second, Poll: 200 * time.Millisecond}},
	} {
		for _, end := range []string{"leave", "down"} {
			t.Run(fmt.Sprint(name, "/", end), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := newBlockedHost(t, sharding)
					other := b.Node((b.host + 1) % 3)
					order := map[string]func(context.Context, troupe.Address) error{"leave": other.LeaveMember, "down": other.Down}[end]
					must(t, order(t.Context(), b.Address(b.host)))
					overlaps := b.awaitSuccessor(t, time.Minute)
					if overlaps {
						t.Error("a second instance has handled a call before the node of the first had stopped")
					}
				})
			})
		}
	}
}

// Tests use Kill in place of a crash, so it must not renew a lease while it waits for a method.
func TestAKilledNodeStopsRenewingItsRingLeaseAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lease, poll = time.Second, 200 * time.Millisecond
		b := newBlockedHost(t, entity.Sharding{Ring: &shard.Ring{Lease: lease, Poll: poll}})
		go b.Kill(b.host)
		b.awaitSuccessor(t, 2*(lease+poll))
	})
}
