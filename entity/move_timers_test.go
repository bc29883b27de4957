//go:build full || acceptance

package entity_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func TestTimersFollowMovesOnlyWithKeepTimers(t *testing.T) {
	for want, option := range map[string]entity.Option{
		"early ann 1,tick ann 4,replaced ann 6,tick ann 8,once ann 9,tick ann 12,tick ann 16,": entity.KeepTimers(),
		"early ann 1,": entity.KeepOnMove(),
	} {
		bubble(t, len(want), func(t *testing.T) {
			a := newChat(t, entity.InMemory[room]("room", option))
			var began time.Time
			note := entity.Method(a.typ, "note", func(r *room, c entity.Ctx, text string) (string, error) {
				if caller, ok := entity.Caller[player](c); ok {
					r.Present += fmt.Sprintf("%s %s %d,", text, caller, time.Since(began)/time.Second)
				}
				return r.Present, nil
			})
			set := entity.Method(a.typ, "set", func(_ *room, c entity.Ctx, _ string) (string, error) {
				note.After(c, "early", time.Second, "early")
				note.After(c, "not UTF-8 \xff", 9*time.Second, "once")
				note.Every(c, "ticker", 4*time.Second, "tick")
				note.Every(c, "replaced", 5*time.Second, "old")
				note.After(c, "replaced", 6*time.Second, "replaced")
				note.After(c, "cancelled", 7*time.Second, "cancelled")
				c.Cancel("cancelled")
				return "", nil
			})
			a.start(entity.Sharding{})
			ctx, err := entity.WithCaller(t.Context(), player("ann"))
			equal(t, err, nil)
			began = time.Now()
			_, err = set(ctx, a.App(0), "a", "")
			equal(t, err, nil)
			for node, at := range []time.Duration{2 * time.Second, 3 * time.Second, 10 * time.Second} {
				time.Sleep(at - time.Since(began))
				a.moveTo(node)
			}
			time.Sleep(8 * time.Second)
			got, err := note(t.Context(), a.App(0), "a", "")
			equal(t, fmt.Sprint(got, err), want+"<nil>")
		})
	}
}
