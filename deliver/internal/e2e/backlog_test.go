//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A crowdedStore reports dead letters and pending messages without the memory that storing them would take.
type crowdedStore struct {
	*slowStore
	dead         int
	pending, due int64
}

func (s crowdedStore) CountDeadLetters(context.Context, string) (map[string]int, error) {
	return map[string]int{"notes": s.dead}, nil
}

func (s crowdedStore) Pending(_ context.Context, _ string, after driver.Position, _ int64, limit int) ([]driver.Message, error) {
	time.Sleep(15 * time.Millisecond) // slow scans are rare, which keeps the test cheap
	page := make([]driver.Message, min(int64(limit), s.pending-after.ID))
	for i := range page {
		page[i] = driver.Message{Position: driver.Position{Due: s.due, ID: after.ID + int64(i) + 1}, Type: "notes", Entity: "crowd"}
	}
	return page, nil
}

func TestOnlyImmediateMessagesCountTowardsTheLimitOfAType(t *testing.T) {
	for name, tt := range map[string]struct {
		db   crowdedStore
		want error
		why  string
	}{
		"dead letters":  {crowdedStore{dead: 1_000_001}, nil, "1000001 durable messages .* could not be handled"},
		"due reminders": {crowdedStore{pending: 1_000_001, due: 1}, nil, "1000001 durable messages .* are pending"},
		"messages":      {crowdedStore{pending: 1_000_000}, deliver.ErrBacklog, "sends to type .*notes.* are refused"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				tt.db.slowStore = a.db
				a.Cluster = troupetest.New(a.t, 1, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) },
					func(_ int, c *troupe.Config) { c.Store = tt.db })
				time.Sleep(5 * time.Second)
				a.is(a.add.SendDurable(a.t.Context(), a.App(0), "a", "x"), tt.want)
				a.api("GET /why", "^200.*"+tt.why)
			})
		})
	}
}

// Payers send to a clearing house, which forwards to a bank. The inboxes of both are full.
func TestPaymentsToAFullInboxOutlastItsOutage(t *testing.T) {
	inBubble(t, func(a *app) {
		end := time.Now().Add(70 * time.Minute)
		a.on = func(c entity.Ctx, text string) error {
			switch {
			case c.ID() == "clearing":
				return a.add.Send(c, a.typ.On(c), "bank", text)
			case c.ID() != "bank":
				return a.add.Send(c, a.typ.On(c), "clearing", text)
			case time.Now().Before(end):
				return errOutage
			}
			return nil
		}
		a.start(1)
		for i := range 8 {
			a.send(fmt.Sprint("payer", i), "pay")
			time.Sleep(2 * time.Second)
		}
		a.api("GET /why", `^200.*sends to some entities .*notes.* are refused.*bank`)
		time.Sleep(72 * time.Minute)
		a.equal([]any{len(a.lines("bank")), a.deadLetters(), inbox.Waits(a.Node(0))}, "[8 [] []]")
	}, entity.Backlog(3))
}

func TestADeadlockOfFullInboxesCostsNoMessageOutsideIt(t *testing.T) {
	inBubble(t, func(a *app) {
		full := time.Now().Add(20 * time.Second)
		a.on = func(c entity.Ctx, to string) error {
			if to == "done" {
				return nil
			}
			time.Sleep(time.Until(full))
			return a.add.Send(c, a.typ.On(c), to, "done")
		}
		a.start(1)
		a.send("outside", "a")
		time.Sleep(5 * time.Second)
		a.send("a", "b")
		a.send("b", "c")
		a.send("c", "a")
		time.Sleep(63 * time.Minute)
		a.equal([]any{a.stored(), len(a.deadLetters()) > 0, a.lines("outside")}, "[0 true [a]]")
	}, entity.Backlog(1))
}
