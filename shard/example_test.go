package shard_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// Deposit adds Cents to a wallet and replies with the balance. Key is an idempotency key.
type Deposit struct {
	Key   string
	Cents int
	Reply actor.Reply[int]
}

func (m Deposit) WithReply(r actor.Reply[int]) Deposit { m.Reply = r; return m }

// Wallet is the stored state.
type Wallet struct {
	Cents   int
	Replies map[string]int // by idempotency key; expire old keys in a real application
}

func startWallet(c *actor.Ctx[Deposit]) (actor.Behavior[Deposit], error) {
	state, err := shard.StateOf(c)
	if err != nil {
		return nil, err
	}
	w := Wallet{Replies: map[string]int{}}
	stored, err := state.Get(c, "wallet")
	if err == nil && stored.Exists() {
		err = json.Unmarshal(stored.Value, &w)
	}
	revision := stored.Revision
	return func(c *actor.Ctx[Deposit], m Deposit) error {
		if balance, seen := w.Replies[m.Key]; seen {
			return m.Reply.Send(c, balance)
		}
		w.Cents += m.Cents
		w.Replies[m.Key] = w.Cents
		data, err := json.Marshal(w)
		if err == nil {
			revision, err = state.Put(c, "wallet", revision, data)
		}
		if err != nil {
			return err // fails the ask; the entity restarts and reloads
		}
		return m.Reply.Send(c, w.Cents)
	}, err
}

func joinWallets(node *troupe.Node) (*shard.Entities[Deposit], error) {
	return shard.Join(node, shard.Type[Deposit]{
		Name:     "wallet",
		Start:    startWallet,
		Protocol: wire.MustProtocol[Deposit](wire.Request("wallet.deposit", Deposit{})),
	})
}

func Example() {
	db := store.NewMemory()
	cluster, err := troupetest.Start(3, joinWallets, func(_ int, cfg *troupe.Config) { cfg.Store = db })
	if err != nil {
		panic(err)
	}
	defer cluster.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for node, key := range []string{"a", "a", "b"} {
		fmt.Println(actor.Ask(ctx, cluster.App(node).Ref("ann"), Deposit{Key: key, Cents: 5}))
	}
	// Output:
	// 5 <nil>
	// 5 <nil>
	// 10 <nil>
}

func TestWalletSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		cluster := troupetest.New(t, 3, joinWallets, func(_ int, cfg *troupe.Config) { cfg.Store = db })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := actor.Ask(ctx, cluster.App(0).Ref("ann"), Deposit{Key: "a", Cents: 5}); err != nil {
			t.Fatal(err)
		}
		host := cluster.Index(cluster.App(0).Region().Why(ctx, "ann").Home)
		cluster.Kill(host)
		balance, err := actor.Ask(ctx, cluster.App((host+1)%3).Ref("ann"), Deposit{Key: "b", Cents: 2})
		if balance != 7 || err != nil {
			t.Fatalf("got %d, %v; want 7", balance, err)
		}
	})
}
