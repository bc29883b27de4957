//go:build full || acceptance

package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A staleStore lists three messages for each of two entities, as the index on Cassandra can after a failure.
// Those of "empty" are handled.
type staleStore struct{ *slowStore }

func (staleStore) Pending(context.Context, string, driver.Position, int64, int) (page []driver.Message, _ error) {
	for i := range int64(6) {
		page = append(page, driver.Message{Position: driver.Position{ID: i + 1}, Type: "notes", Entity: []string{"empty", "full"}[i%2]})
	}
	return page, nil
}

func (staleStore) Backlogs(_ context.Context, _ driver.TypeID, ids []string) (all []driver.Backlog, _ error) {
	for _, id := range ids {
		all = append(all, map[string]driver.Backlog{"full": {Messages: 3}}[id])
	}
	return all, nil
}

func TestHandledMessagesInAScanRefuseNoSend(t *testing.T) {
	inBubble(t, func(a *app) {
		a.on = func(c entity.Ctx, to string) error {
			if c.ID() != "sender" {
				return nil
			}
			return a.add.Send(c, a.typ.On(c), to, "forwarded")
		}
		a.Cluster = troupetest.New(a.t, 1, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) },
			func(_ int, c *troupe.Config) { c.Store = staleStore{a.db} })
		time.Sleep(5 * time.Second)
		for to, want := range map[string]error{"empty": nil, "full": deliver.ErrBacklog} {
			_, err := a.add(a.t.Context(), a.App(0), "sender", to)
			a.is(err, want)
		}
	}, entity.Backlog(3))
}
