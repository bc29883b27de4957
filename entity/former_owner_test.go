//go:build full || acceptance

package entity_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

type tillAndVault struct{ tills, vaults *entity.Client[int] }

// A takeover has a till on node 2, whose transactions add to the vault "a" on another node.
type takeover struct {
	*troupetest.Cluster[tillAndVault]
	stores  []*storetest.Faulty
	deposit entity.Op[int, int, int]
	add     entity.Op[int, int, int]
	tap     routeTap
	sum     entity.ViewOp[int, entity.None, int]
}

// newTakeover gives node 2 the roles, which decide whether it is a member of the vaults' ring.
func newTakeover(t *testing.T, roles ...string) *takeover {
	tills, vaults := entity.Stored[int]("till"), entity.Stored[int]("vault")
	add := entity.Method(vaults, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	a, db := &takeover{add: add, tap: newRouteTap()}, store.NewMemory()
	a.sum = entity.View(vaults, "sum", func(sum *int, _ entity.None) (int, error) { return *sum, nil })
	a.deposit = entity.Transaction(tills, "deposit", func(_ *int, c entity.Ctx, n int) (int, error) { return add(c, vaults.On(c), "a", n) })
	a.stores = []*storetest.Faulty{storetest.NewFaulty(db), storetest.NewFaulty(db), storetest.NewFaulty(db)}
	a.Cluster = troupetest.New(t, 3, func(n *troupe.Node) (tillAndVault, error) {
		ring := new(shard.Ring)
		if n.ID().Address.Port%10 == 2 {
			ring.Weight = 0.1
		}
		till, tillErr := tills.Join(n, entity.Sharding{Shards: 1, Role: "till"})
		vault, vaultErr := vaults.Join(n, entity.Sharding{Shards: 1, Role: "vault", Ring: ring})
		return tillAndVault{till, vault}, errors.Join(tillErr, vaultErr)
	}, func(i int, c *troupe.Config) {
		c.Store, c.Roles = a.stores[i], [][]string{{"vault"}, {"vault"}, roles}[i]
	}, a.tap.install)
	time.Sleep(time.Minute)
	equal(t, ok(a.deposit(t.Context(), a.App(2).tills, "a", 1)), 1)
	return a
}

func (a *takeover) ownerSeenBy(node int) int {
	return a.Index(ok(entityhook.Locate(a.App(node).vaults, "a")))
}

// missAnnouncement ends the lease of the vault's owner. Node 2 loses the next owner's announcement.
func (a *takeover) missAnnouncement(t *testing.T) (next int) {
	former := a.ownerSeenBy(2)
	next = 1 - former
	a.Network().Delay(a.Address(next), a.Address(2), 100*time.Millisecond)
	a.stores[former].Set(storetest.LoseRequest)
	for end := time.Now().Add(time.Minute); a.ownerSeenBy(next) != next && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	a.Network().Reset(a.Address(next), a.Address(2))
	t.Cleanup(func() { a.stores[former].Set(storetest.None) })
	time.Sleep(10 * time.Second)
	equal(t, a.ownerSeenBy(next), next)
	return next
}

// outsideTheRing runs a test in which node 2 is outside the ring.
func outsideTheRing(t *testing.T, test func(*testing.T, *takeover)) {
	bubble(t, "", func(t *testing.T) { test(t, newTakeover(t, "till")) })
}

func TestATransactionFindsAnOwnerWhoseAnnouncementWasLost(t *testing.T) {
	outsideTheRing(t, func(t *testing.T, a *takeover) {
		a.missAnnouncement(t)
		sum, err := a.deposit(t.Context(), a.App(2).tills, "a", 10)
		equal(t, err, nil)
		equal(t, sum, 11)
	})
}

func TestDurableCallsArePromptAfterALostAnnouncement(t *testing.T) {
	outsideTheRing(t, func(t *testing.T, a *takeover) {
		next := a.missAnnouncement(t)
		a.Network().Delay(a.Address(next), a.Address(2), 0)
		began := time.Now()
		for range 20 {
			ok(a.add.CallDurable(t.Context(), a.App(2).vaults, "a", 1))
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("20 durable calls took %v, want at most 3 s", took)
		}
	})
}

func TestAWatchIsPromptAfterALostAnnouncement(t *testing.T) {
	outsideTheRing(t, func(t *testing.T, a *takeover) {
		var seen atomic.Int64
		go func() {
			for u := range a.sum.Watch(t.Context(), a.App(2).vaults, "a", entity.None{}, 0) {
				seen.Store(int64(u.Value))
			}
		}()
		next := a.missAnnouncement(t)
		ok(a.add(t.Context(), a.App(next).vaults, "a", 10))
		time.Sleep(time.Second)
		equal(t, seen.Load(), 11)
	})
}

func TestARingMemberFindsAnOwnerWhoseAnnouncementWasLost(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a := newTakeover(t, "till", "vault")
		next := a.missAnnouncement(t)
		equal(t, a.ownerSeenBy(2), next)
	})
}

// startOnRing starts three nodes, with the room on the last. Node 0 hosts nothing. It returns their stores.
func (a *chat) startOnRing() []*storetest.Faulty {
	stores := []*storetest.Faulty{storetest.NewFaulty(a.db.Memory), storetest.NewFaulty(a.db.Memory), storetest.NewFaulty(a.db.Memory)}
	a.Cluster = troupetest.New(a.t, 3, func(n *troupe.Node) (*entity.Client[room], error) {
		ring := &shard.Ring{Weight: []float64{1, 0.1, 100}[n.ID().Address.Port%10], Poll: 50 * time.Millisecond}
		return a.typ.Join(n, entity.Sharding{Shards: 1, Role: "host", Ring: ring})
	}, func(i int, c *troupe.Config) { c.Store, c.Roles = stores[i], [][]string{nil, {"host"}, {"host"}}[i] })
	time.Sleep(10 * time.Second)
	a.moveTo(2)
	return stores
}

func TestAReturningShardDoesNotListAConnectionThatClosedElsewhere(t *testing.T) {
	for _, stays := range []player{"", "bob"} {
		keptAndStored(t, func(t *testing.T, a *chat) {
			stores := a.startOnRing()
			ann := a.join(0, "ann")
			if stays != "" {
				a.join(1, stays)
			}
			time.Sleep(4 * time.Second)
			stores[1].Set(storetest.LoseRequest)
			stores[2].Set(storetest.LoseRequest)
			time.Sleep(4 * time.Second)
			ann.leave()
			a.Network().Cut(a.Address(1), a.Address(2)) // node 2 first hears of node 1's ownership in the handoff
			stores[1].Set(storetest.None)
			a.mustSay(0, saying{})
			stores[2].Set(storetest.None)
			time.Sleep(1500 * time.Millisecond)
			a.Network().Heal(a.Address(1), a.Address(2))
			a.moveTo(2)
			a.mustSay(0, saying{})
			time.Sleep(10 * time.Second)
			equal(t, ok(a.show(t.Context(), a.App(0), "a", entity.None{})).Present, string(stays))
		})
	}
}

// No other node has owned the room, so its connections are still known.
func TestPresenceOutlastsAnOutageOfTheRing(t *testing.T) {
	keptAndStored(t, func(t *testing.T, a *chat) {
		stores := a.startOnRing()
		a.join(0, "ann")
		a.join(1, "bob")
		a.Network().Delay(a.Address(1), a.Address(2), 200*time.Millisecond)
		stores[1].Set(storetest.LoseRequest)
		stores[2].Set(storetest.LoseRequest)
		time.Sleep(5 * time.Second)
		stores[2].Set(storetest.None)
		time.Sleep(10 * time.Second)
		stores[1].Set(storetest.None)
		equal(t, a.activations.Load(), 2)
		equal(t, a.history(), "ann,ann bob")
	})
}

// Node 2 never hears that node 1 has owned the room, and has no table of its connections.
func TestAReturningShardClearsAListThatWasStoredElsewhere(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a := newChat(t, storedRooms())
		stores := a.startOnRing()
		a.mustSay(0, saying{})
		time.Sleep(time.Minute)
		stores[1].Set(storetest.LoseRequest)
		stores[2].Set(storetest.LoseRequest)
		time.Sleep(4 * time.Second)
		a.Network().Cut(a.Address(1), a.Address(2))
		stores[1].Set(storetest.None)
		a.mustSay(0, saying{})
		ann := a.join(0, "ann")
		equal(t, ok(a.show(t.Context(), a.App(0), "a", entity.None{})).Present, "ann")
		stores[1].Set(storetest.LoseRequest)
		ann.leave()
		time.Sleep(4 * time.Second)
		stores[2].Set(storetest.None)
		a.moveTo(2)
		a.Network().Heal(a.Address(1), a.Address(2))
		stores[1].Set(storetest.None)
		time.Sleep(15 * time.Second)
		equal(t, ok(a.show(t.Context(), a.App(0), "a", entity.None{})).Present, "")
	})
}
