//go:build full || acceptance

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/storetest"
)

func TestARepeatHasNoEffectIfItsKeyExpiresInAnOutage(t *testing.T) {
	outages := map[string]func(*app){"all nodes": func(a *app) { a.restartAll(2 * time.Hour) }}
	// The outages end at different times relative to the deletion of expired keys.
	for length := 62 * time.Minute; length < 63*time.Minute; length += 5 * time.Second {
		outages[fmt.Sprint("the database for ", length)] = func(a *app) {
			a.db.Set(storetest.LoseRequest)
			time.Sleep(length)
			a.db.Set(storetest.None)
		}
	}
	for name, outage := range outages {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				db := &unreadableInbox{slowStore: a.db}
				a.startOn(db)
				a.pay()
				time.Sleep(time.Second)
				db.broken.Store(true)
				a.pay()
				outage(a)
				time.Sleep(3 * time.Minute)
				db.broken.Store(false)
				time.Sleep(time.Minute)
				a.equal([]any{a.lines("a"), a.stored()}, "[[ring] 0]")
				a.pay() // the key has expired, so this is a new payment
				time.Sleep(time.Second)
				a.equal(a.lines("a"), "[ring ring]")
			}, entity.KeyTTL(time.Hour))
		})
	}
}
