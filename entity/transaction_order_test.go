//go:build full || acceptance

package entity_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/indextest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func TestTransactionActsAsOneSequence(t *testing.T) {
	for name, db := range map[string]store.Store{"isolator": store.NewMemory(), "other": unisolatedStore{&bankStore{Memory: store.NewMemory()}}} {
		bubble(t, name, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Minute) })
			indextest.RunNestedCalls(t, db)
		})
	}
}

// Bob is a hot entity, so most of these transactions are committed in his chains.
func TestTransactionChainKeepsTheOrderOfMessages(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		note := b.method(func(p *pouch, c entity.Ctx, text string) (int, error) { b.change(p, c, p.Email+text); return 0, nil })
		read := entity.View(b.typ, "read", func(p *pouch, _ entity.None) (string, error) { return p.Email, nil })
		reserve := b.method(func(p *pouch, c entity.Ctx, _ string) (int, error) {
			b.change(p, c, 1)
			note.Remind(c, "restock", deliver.After(time.Second), "restocked")
			return p.Gain, note.Send(c, b.typ.On(c), "parcel", fmt.Sprint(" reserved ", p.Gain))
		})
		buy := b.transaction(func(_ *pouch, c entity.Ctx, _ string) (int, error) {
			note.Remind(c, "review", deliver.After(time.Hour), "")
			equal(t, note.Send(c, b.typ.On(c), "parcel", " ordered"), nil)
			n, err := reserve(c, b.typ.On(c), "bob", "")
			equal(t, note.Send(c, b.typ.On(c), "parcel", fmt.Sprint(" ship ", n)), nil)
			return n, err
		})
		b.start()
		allAtOnce(20, func(i int) {
			for range 5 {
				ok(b.run(buy, fmt.Sprint("a", i), ""))
			}
		})
		time.Sleep(5 * time.Second)
		var want strings.Builder
		for n := 1; n <= 100; n++ {
			fmt.Fprintf(&want, " ordered reserved %d ship %d", n, n)
		}
		equal(t, ok(read(t.Context(), b.App(0), "parcel", entity.None{})), want.String())
		equal(t, ok(read(t.Context(), b.App(0), "bob", entity.None{})), "restocked")
	})
}

func TestTransactionChainPrunesWithoutARestart(t *testing.T) {
	for _, readsFail := range []bool{false, true} {
		bubble(t, readsFail, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Minute) })
			b := newBank(t, false, entity.Changes())
			var starts atomic.Int64
			entity.OnActivate(b.typ, func(_ *pouch, c entity.Ctx) (func(), error) {
				if c.ID() == "bob" {
					starts.Add(1)
				}
				return nil, nil
			})
			b.start()
			allAtOnce(64, func(i int) { ok(b.pay("", fmt.Sprint("a", i), "bob", 1)) })
			starts.Store(0)
			b.db.unreadable.Store(readsFail)
			time.AfterFunc(8*time.Second, func() { b.db.unreadable.Store(false) })
			allAtOnce(64, func(i int) {
				for range 6 {
					time.Sleep(time.Duration(i) * 100 * time.Microsecond)
					ok(b.pay("", fmt.Sprint("a", i), "bob", 1))
				}
			})
			equal(t, b.balances("bob"), "1448")
			equal(t, [2]int64{starts.Load(), b.effects.Load()}, [2]int64{0, 2 * 448})
			ring := driver.TypeID{Cluster: b.Node(0).Name(), Type: "pouch"}
			equal(t, len(ok(b.db.Memory.Load(t.Context(), ring, []driver.Query{{Entity: "bob", Limit: 100}}))[0].Events), 28)
		})
	}
}

func TestTransactionFindSeesThatItsCallerHasLeft(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		const errNoAdmin = entity.Error("the club needs an admin")
		h := newHotel(b)
		approve := b.method(func(_ *pouch, c entity.Ctx, _ string) (int, error) {
			if len(h.list(c, false)) == 0 {
				return 0, errNoAdmin
			}
			return 0, nil
		})
		resign := b.transaction(func(p *pouch, c entity.Ctx, how string) (int, error) {
			if how == "delete" {
				c.Delete()
			} else {
				b.change(p, c, "")
			}
			return approve(c, b.typ.On(c), "bob", "")
		})
		dismiss := b.transaction(func(_ *pouch, c entity.Ctx, how string) (int, error) { return resign(c, b.typ.On(c), "ann", how) })
		b.start()
		ok(b.run(h.enter, "ann", "admin"))
		ok(b.run(h.enter, "dee", "admin"))
		ok(b.run(resign, "dee", ""))
		for _, how := range []string{"change", "delete"} {
			_, asInitiator := b.run(resign, "ann", how)
			_, asParticipant := b.run(dismiss, "cy", how)
			equal(t, [2]error{asInitiator, asParticipant}, [2]error{errNoAdmin, errNoAdmin})
		}
	})
}
