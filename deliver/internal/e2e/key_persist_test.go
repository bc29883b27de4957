//go:build full || acceptance

package e2e

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A rent is a payment whose handler names its key itself. The reply is the sum of all payments.
type rent struct {
	Key, Alias       string
	Amount, Renewals int
	Reply            actor.Reply[int] `json:"-"`
}

func (m rent) WithReply(r actor.Reply[int]) rent {
	m.Reply = r
	return m
}

// joinRents declares a type with package persist. Its keys last an hour, and its renewals follow after two.
func joinRents(n *troupe.Node) (*deliver.Inbox[rent], error) {
	rents := deliver.Type[rent]{Name: "rent", Protocol: wire.MustProtocol[rent](wire.Request("pay", rent{}))}
	model := persist.Model[int]{Name: rents.Name}
	model.KeyTTL = time.Hour
	journal, err := persist.Open(n, model)
	if err != nil {
		return nil, err
	}
	start := func(c *actor.Ctx[rent]) (actor.Behavior[rent], error) {
		e, err := persist.Recover(c, journal)
		return func(_ *actor.Ctx[rent], m rent) error {
			return persist.Respond(e, persist.Command{Key: m.Key, Alias: m.Alias}, m.Reply, func(tx *persist.Tx[int]) (int, error) {
				*tx.State += m.Amount
				if m.Renewals == 0 {
					return *tx.State, nil
				}
				next := m
				next.Renewals--
				return *tx.State, rents.Post(tx, c.Name(), next, deliver.Key(m.Key), deliver.NotBefore(time.Now().Add(2*time.Hour)))
			})
		}, err
	}
	entities, err := shard.Join(n, shard.Type[rent]{Name: rents.Name, Protocol: rents.Protocol, Start: start})
	if err != nil {
		return nil, err
	}
	return deliver.Open(n, rents, entities)
}

func TestARenewalWithAnAliasSendsTheNextWithItsOwnKey(t *testing.T) {
	inBubble(t, func(a *app) {
		c, ctx := troupetest.New(a.t, 1, joinRents, func(_ int, c *troupe.Config) { c.Store = a.db }), a.t.Context()
		a.is(c.App(0).Send(ctx, "a", rent{Key: "rent", Alias: "RENT", Amount: 1, Renewals: 1}, deliver.Key("rent")), nil)
		time.Sleep(2*time.Hour + time.Minute)
		paid, err := deliver.Ask(ctx, c.App(0), "a", rent{})
		a.equal([]any{paid, err}, "[2 <nil>]")
	})
}

func TestARetryAppliesAnAmbiguousMessageWhoseHandlerNamesTheKey(t *testing.T) {
	inBubble(t, func(a *app) {
		c, ctx := troupetest.New(a.t, 1, joinRents, func(_ int, c *troupe.Config) { c.Store = a.db }), a.t.Context()
		for _, delay := range []time.Duration{0, 61 * time.Minute, 62 * time.Minute} {
			due := deliver.NotBefore(time.Now().Add(delay))
			a.is(c.App(0).Send(ctx, "a", rent{Key: "rent", Alias: "RENT", Amount: 1}, deliver.Key("rent"), due), nil)
		}
		time.Sleep(65 * time.Minute)
		letters, err := deliver.DeadLetters(ctx, c.Node(0), 0, 10)
		a.equal([]any{len(letters), err}, "[2 <nil>]")
		for _, l := range letters {
			a.is(deliver.Retry(ctx, c.Node(0), l.ID), nil)
		}
		paid, err := deliver.Ask(ctx, c.App(0), "a", rent{})
		a.equal([]any{paid, err}, "[3 <nil>]")
	})
}
