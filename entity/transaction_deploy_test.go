//go:build full || acceptance

package entity_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// A tipRelease is one version of a program. Only a new one has the transaction, and the method that it calls.
type tipRelease struct {
	client *entity.Client[int]
	add    entity.Op[int, int, int]
	pay    entity.Op[int, string, int]
}

func joinTipRelease(n *troupe.Node, isNew bool, options ...entity.Option) (r tipRelease, err error) {
	typ := entity.Stored[int]("jar", options...)
	add := func(coins *int, _ entity.Ctx, by int) (int, error) { *coins += by; return *coins, nil }
	r.add = entity.Method(typ, "add", add)
	if isNew {
		tip := entity.Method(typ, "tip", add)
		r.pay = entity.Transaction(typ, "pay", func(coins *int, c entity.Ctx, to string) (int, error) {
			*coins--
			return tip(c, typ.On(c), to, 1)
		})
	}
	r.client, err = typ.Join(n, entity.Sharding{Shards: 11, RollOut: 5 * time.Minute})
	return r, err
}

// startHalfDeployed puts ann on a new node, and bob on an old one.
func startHalfDeployed(t *testing.T, options ...entity.Option) (cluster *troupetest.Cluster[tipRelease], r tipRelease, coins func(id string) int) {
	db, starts := store.NewMemory(), 0
	cluster = troupetest.New(t, 2, func(n *troupe.Node) (tipRelease, error) {
		starts++
		return joinTipRelease(n, starts != 2, options...)
	}, func(_ int, c *troupe.Config) { c.Store = db })
	time.Sleep(3 * time.Second)
	r = cluster.App(0)
	coins = func(id string) int { return ok(r.add(t.Context(), r.client, id, 0)) }
	region := r.client.Region()
	for i, id := range []string{"ann", "bob"} {
		coins(id)
		equal(t, region.Move(t.Context(), region.ShardOf(id), cluster.Address(i)), nil)
		time.Sleep(time.Second)
	}
	return cluster, r, coins
}

func TestTransactionWaitsForAParticipantsNewMethod(t *testing.T) {
	bubble(t, "deploy", func(t *testing.T) {
		cluster, r, coins := startHalfDeployed(t)
		_, err := r.pay(t.Context(), r.client.WithTimeout(3*time.Second), "ann", "bob")
		equal(t, entity.OutcomeOf(err), entity.NotHandled)
		equal(t, r.pay.SendDurable(t.Context(), r.client, "ann", "bob"), nil)
		time.Sleep(4 * time.Minute) // longer than all its attempts would take
		equal(t, strings.Contains(fmt.Sprint(cluster.Node(0).Why()), `unknown method: "tip"`), true)
		equal(t, strings.Contains(fmt.Sprintf("%#v", cluster.Node(0).Why()), "finish the deployment"), true)
		time.Sleep(4 * time.Minute) // beyond RollOut, it waits as in an outage
		equal(t, cluster.Restart(1), nil)
		time.Sleep(35 * time.Second)
		equal(t, [2]int{coins("ann"), coins("bob")}, [2]int{-1, 1})
	})
}

func TestTransactionUsesItsAttemptsBeyondRollOut(t *testing.T) {
	bubble(t, "stuck", func(t *testing.T) {
		cluster, r, coins := startHalfDeployed(t, entity.Attempts(10))
		equal(t, r.pay.SendDurable(t.Context(), r.client, "ann", "bob"), nil)
		equal(t, r.pay.SendDurable(t.Context(), r.client, "ann", "bob"), nil)
		time.Sleep(12 * time.Minute)
		letters := ok(deliver.DeadLetters(t.Context(), cluster.Node(0), 0, 10))
		equal(t, len(letters), 2)
		equal(t, strings.Contains(fmt.Sprint(letters), `unknown method: "tip"`), true)
		equal(t, [2]int{coins("ann"), coins("bob")}, [2]int{})
	})
}
