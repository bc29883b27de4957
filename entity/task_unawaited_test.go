//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
)

func TestATaskWithoutAResultMethodLeavesOnlyItsFailure(t *testing.T) {
	for _, crash := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t, entity.Attempts(3))
			notify := entity.Method(s.typ, "notify", func(p *purchase, c entity.Ctx, card string) (entity.TaskID, error) {
				p.Payment = s.charge.Start(c, card)
				if card == "deleted" {
					c.Delete()
				}
				return p.Payment, nil
			})
			var done sync.Map
			s.start(3, entity.Sharding{}, func(ctx context.Context, _ *troupe.Node, card string) (string, error) {
				switch card {
				case "rejected":
					return "", ErrFunds
				case "panics":
					panic("a bug")
				case "temporary":
					return "", entity.ErrTemporary
				case "down", "deleted":
					return "", errors.New("503")
				case "cancelled", "erased":
					<-ctx.Done()
					return "", ctx.Err()
				}
				done.Store(card, true)
				return "sent", nil
			})
			wantDead := map[string]string{
				"rejected": ErrFunds.Error(), "panics": "a bug", "temporary": "3 attempts", "down": "503", "deleted": "503",
			}
			for _, card := range strings.Fields("rejected panics temporary down deleted cancelled erased") {
				ok(notify(t.Context(), s.client(), card, card))
			}
			for i := range 50 {
				ok(notify(t.Context(), s.client(), "down", fmt.Sprint(i)))
			}
			ok(s.cancel(t.Context(), s.client(), "cancelled", entity.None{}))
			equal(t, s.client().Erase(t.Context(), "erased"), nil)
			if crash {
				s.Kill(1)
			}
			time.Sleep(2 * time.Minute)

			for i := range 50 {
				_, ran := done.Load(fmt.Sprint(i))
				equal(t, ran, true)
			}
			cluster := s.Node(0).Name()
			for _, dead := range ok(s.db.DeadLetters(t.Context(), cluster, 0, driver.MaxPage)) {
				want, expected := wantDead[dead.Entity]
				if !expected || !strings.Contains(dead.Error, want) || !strings.Contains(dead.Error, "task charge:") {
					t.Errorf("crash %v: %s has the dead letter %q", crash, dead.Entity, dead.Error)
				}
				delete(wantDead, dead.Entity)
			}
			if len(wantDead) > 0 {
				t.Errorf("crash %v: these failures have no dead letter: %v", crash, wantDead)
			}
			const year9999 = 253370764800e6
			if left := ok(s.db.Pending(t.Context(), cluster, driver.Position{}, year9999, driver.MaxPage)); len(left) > 0 {
				t.Errorf("crash %v: messages or open tasks are left: %+v", crash, left)
			}
		})
	}
}
