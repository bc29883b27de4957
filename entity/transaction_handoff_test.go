//go:build full || acceptance

package entity_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// A checkoutProgram has a plain method that waits for a transaction.
type checkoutProgram struct {
	*troupetest.Cluster[*entity.Client[int]]
	add      entity.Op[int, int, int]
	pay      entity.Op[int, string, int]
	checkout entity.Op[int, checkoutOrder, int]
	added    entity.PushOp[int, int]
	lastID   int
}

type checkoutOrder struct {
	From, To string
	Detached bool // the call has an unrelated context
}

func startCheckouts(t *testing.T, ring *shard.Ring) *checkoutProgram {
	p, typ, db := new(checkoutProgram), entity.Stored[int]("till"), store.NewMemory()
	p.added = entity.Push[int](typ, "added")
	p.add = entity.Method(typ, "add", func(coins *int, c entity.Ctx, by int) (int, error) {
		*coins += by
		if by != 0 {
			p.added(c, *coins)
		}
		return *coins, nil
	})
	p.pay = entity.Transaction(typ, "pay", func(coins *int, c entity.Ctx, to string) (int, error) {
		*coins--
		defer time.Sleep(10 * time.Millisecond)
		return p.add(c, typ.On(c), to, 1)
	})
	p.checkout = entity.Method(typ, "checkout", func(_ *int, c entity.Ctx, o checkoutOrder) (int, error) {
		time.Sleep(2 * time.Second)
		if o.Detached {
			return p.pay(context.Background(), typ.On(c), o.From, o.To)
		}
		return p.pay(entity.Repeatable(c), typ.On(c), o.From, o.To)
	})
	p.Cluster = troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[int], error) {
		return typ.Join(n, entity.Sharding{Shards: 3, Ring: ring})
	}, func(_ int, c *troupe.Config) { c.Store = db })
	time.Sleep(30 * time.Second)
	return p
}

// idOn returns a new entity in the only shard of a node.
func (p *checkoutProgram) idOn(t *testing.T, node int) string {
	for range 100 {
		p.lastID++
		id := fmt.Sprint("e", p.lastID)
		p.coins(t, id)
		if ok(entityhook.Locate(p.App(0), id)) == p.Node(node).ID() {
			return id
		}
	}
	t.Fatalf("node %d has no shard", node)
	return ""
}

func (p *checkoutProgram) coins(t *testing.T, id string) int {
	return ok(p.add(t.Context(), p.App(0), id, 0))
}

// leaveDuring has node 2 leave during the checkout of one of its entities.
func (p *checkoutProgram) leaveDuring(t *testing.T, o checkoutOrder, within time.Duration) {
	cart, began := p.idOn(t, 2), time.Now()
	left := make(chan error, 1)
	time.AfterFunc(time.Millisecond*50, func() { left <- p.Leave(2) })
	_, err := p.checkout(t.Context(), p.App(0), cart, o)
	equal(t, <-left, nil)
	equal(t, err, nil)
	if took := time.Since(began); took > within {
		t.Errorf("the leave took %v of virtual time, want at most %v", took, within)
	}
}

func TestHandoffServesTheTransactionsItWaitsFor(t *testing.T) {
	for placement, ring := range map[string]*shard.Ring{"coordinator": nil, "ring": {}} {
		for name, c := range map[string]struct {
			payerOn  int
			detached bool
			within   time.Duration
		}{
			"payer on another node": {1, false, 6 * time.Second},
			"payer in the shard":    {2, false, 6 * time.Second},
			"unrelated context":     {1, true, 9 * time.Second},
		} {
			bubble(t, placement+"/"+name, func(t *testing.T) {
				p := startCheckouts(t, ring)
				o := checkoutOrder{p.idOn(t, c.payerOn), p.idOn(t, 2), c.detached}
				p.leaveDuring(t, o, c.within)
				equal(t, [2]int{p.coins(t, o.From), p.coins(t, o.To)}, [2]int{-1, 1})
			})
		}
	}
}

func TestOtherTransactionsDoNotProlongAHandoff(t *testing.T) {
	bubble(t, "busy", func(t *testing.T) {
		p := startCheckouts(t, nil)
		merchants := []string{p.idOn(t, 2), p.idOn(t, 2)}
		var payers sync.WaitGroup
		var paid atomic.Int64
		end := time.Now().Add(8 * time.Second)
		for i := range 8 {
			payer := p.idOn(t, i/4)
			payers.Go(func() {
				for time.Now().Before(end) {
					ok(p.pay(t.Context(), p.App(0), payer, merchants[i%2]))
					paid.Add(1)
				}
			})
		}
		p.leaveDuring(t, checkoutOrder{From: p.idOn(t, 1), To: merchants[0]}, 6*time.Second)
		payers.Wait()
		equal(t, p.coins(t, merchants[0])+p.coins(t, merchants[1]), int(paid.Load())+1)
	})
}

func TestTransactionDuringAHandoffReachesConnections(t *testing.T) {
	bubble(t, "listen", func(t *testing.T) {
		p := startCheckouts(t, nil)
		o := checkoutOrder{From: p.idOn(t, 1), To: p.idOn(t, 2)}
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		var listener sync.WaitGroup
		var got []int // 0 for a reset, with which each connection begins
		listener.Go(func() {
			for chunk, err := range p.added.Listen(ctx, p.App(0), o.To) {
				if err == nil {
					got = append(got, chunk.Value)
				}
			}
		})
		time.Sleep(time.Second)
		p.leaveDuring(t, o, 6*time.Second)
		ok(p.pay(ctx, p.App(0), o.From, o.To))
		listener.Wait()
		equal(t, fmt.Sprint(got), "[0 1 2]")
	})
}
