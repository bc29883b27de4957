//go:build full || acceptance

package entity_test

import (
	"errors"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/console"
)

type visitor string

func (v visitor) CallerName() string { return string(v) }

func TestARepairedRoomAdmitsAndListsAgain(t *testing.T) {
	bubble(t, "stored", func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) })
		b := newBank(t, false)
		b.typ = entity.Stored[pouch]("pouch")
		b.balance = entity.View(b.typ, "present", func(p *pouch, _ entity.None) (int, error) { return p.Gain, nil })
		said := entity.Push[int](b.typ, "said")
		entity.OnPresence(b.typ, func(p *pouch, _ entity.Ctx, present []visitor) error { p.Gain = len(present); return nil })
		entity.OnConnect(b.typ, func(p *pouch, _ entity.Ctx, v visitor) error { return map[string]error{p.Email: ErrFunds}[string(v)] })
		b.start()
		closed := make(chan visitor, 3)
		for _, v := range []visitor{"x", "y", "z"} {
			go func() {
				for _, err := range said.Listen(ok(entity.WithCaller(t.Context(), v)), b.App(0), "bob") {
					if errors.Is(err, ErrFunds) {
						closed <- v
					}
				}
			}()
		}
		time.Sleep(time.Second)
		repairs := console.Find(b.Node(0).Component, "pouch").Repairer
		equal(t, repairs.Replace(t.Context(), "bob", console.AnySeq, new(ok(repairs.RecordOf(&pouch{Email: "y"})))), nil)
		time.Sleep(time.Second)
		equal(t, b.balances("bob"), "2")
		equal(t, len(closed) == 1 && <-closed == "y", true)
	})
}
