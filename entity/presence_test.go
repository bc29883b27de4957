//go:build full || acceptance

package entity_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/storetest"
)

func TestBusyEntityKeepsItsConnections(t *testing.T) {
	const busy = 160 * time.Second // the nodes' requests time out in the mailbox
	for name, each := range map[string]time.Duration{"backlog": time.Second, "one method": busy} {
		t.Run(name, func(t *testing.T) {
			keptAndStored(t, func(t *testing.T, a *chat) {
				slow := entity.Method(a.typ, "slow", func(*room, entity.Ctx, entity.None) (entity.None, error) {
					time.Sleep(each)
					return entity.None{}, nil
				})
				a.start(entity.Sharding{})
				ann, bob := a.join(0, "ann"), a.join(1, "bob")
				for range busy / each {
					equal(t, slow.Tell(t.Context(), a.App(0), "a", entity.None{}), nil)
				}
				bob.leave() // its node gives up reporting that
				time.Sleep(busy + 90*time.Second)
				a.mustSay(0, saying{})
				ann.expect(0, 1)
				equal(t, a.history(), "ann,ann bob,ann")
			})
		})
	}
}

func TestDeletionEndsNoConnectionThatArrivesDuringItsCommit(t *testing.T) {
	for _, by := range []string{"the presence function", "a method"} {
		bubble(t, by, func(t *testing.T) {
			typ := storedRooms()
			a := &chat{t: t, typ: typ, db: newApp(t, false).db, said: entity.Push[line](typ, "said")}
			erase := entity.Method(typ, "erase", func(_ *room, c entity.Ctx, _ entity.None) (entity.None, error) {
				c.Delete()
				return entity.None{}, nil
			})
			entity.OnPresence(typ, func(r *room, c entity.Ctx, present []player) error {
				if len(present) == 0 {
					c.Delete()
				}
				return a.takeList(r, c, present)
			})
			a.start(entity.Sharding{})
			ann := a.join(0, "ann")
			a.db.commits.Set(storetest.LoseRequest)
			if by == "a method" {
				equal(t, erase.Tell(t.Context(), a.App(0), "a", entity.None{}), nil)
			} else {
				ann.leave()
			}
			time.Sleep(100 * time.Millisecond)
			bob, carl := a.join(1, "bob"), a.join(0, "carl")
			a.db.commits.Set(storetest.None)
			time.Sleep(5 * time.Second)
			bob.expect(0)
			carl.expect(0)
			equal(t, a.list(), "bob carl")
		})
	}
}

func TestPanicOfThePresenceFunctionResetsNoConnection(t *testing.T) {
	keptAndStored(t, func(t *testing.T, a *chat) {
		a.start(entity.Sharding{})
		ann := a.join(0, "ann")
		a.mustSay(0, saying{})
		poison := a.join(1, "poison")
		time.Sleep(20 * time.Second)
		a.mustSay(0, saying{})
		ann.expect(0, 1, 2)
		refusal := <-poison.ended
		contains(t, fmt.Sprint(refusal), "panicked: on purpose")
		equal(t, entity.OutcomeOf(refusal), entity.NotHandled)
		poison.expect()
		bob := a.join(1, "bob")
		time.Sleep(2 * time.Second)
		bob.expect(0)
		equal(t, a.activations.Load(), 1)
	})
}
