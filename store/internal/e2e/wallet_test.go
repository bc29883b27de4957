package e2e

import (
	"context"
	"log/slog"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/wire"
)

type deposit struct {
	N     int
	Reply actor.Reply[int] `cbor:"-"`
}

func (d deposit) WithReply(r actor.Reply[int]) deposit { d.Reply = r; return d }

type wallets = *shard.Entities[deposit]

func walletType(name string, shards int, ring *shard.Ring) shard.Type[deposit] {
	return shard.Type[deposit]{
		Name: name, Shards: shards, Ring: ring, Start: startWallet,
		Protocol: wire.MustProtocol[deposit](wire.Request("deposit", deposit{})),
	}
}

func startWallet(c *actor.Ctx[deposit]) (actor.Behavior[deposit], error) {
	state, err := shard.StateOf(c)
	if err != nil {
		return nil, err
	}
	e, err := state.Get(c, "balance")
	balance, _ := strconv.Atoi(string(e.Value))
	return func(c *actor.Ctx[deposit], d deposit) (err error) {
		balance += d.N
		if e.Revision, err = state.Put(c, "balance", e.Revision, []byte(strconv.Itoa(balance))); err != nil {
			return err
		}
		return d.Reply.Send(c, balance)
	}, err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// credit adds 1 to each wallet and checks the new balance.
func credit(t testing.TB, w wallets, ids []string, want int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, id := range ids {
		if got, err := actor.Ask(ctx, w.Ref(id), deposit{N: 1}); err != nil || got != want {
			t.Fatalf("balance of %.40q = %d, %.400v; want %d", id, got, err, want)
		}
	}
}

func accounts(n int) (ids []string) {
	for i := range n {
		ids = append(ids, "account-"+strconv.Itoa(i))
	}
	return ids
}

// startNode starts a cluster of one.
func startNode(t testing.TB, db store.Store) *troupe.Node {
	t.Helper()
	n, err := troupe.Start(t.Context(), troupe.Config{
		Store: db, Log: slog.New(slog.DiscardHandler),
		Times: troupe.Times{LeaderActions: 20 * time.Millisecond, InitialDelay: 10 * time.Millisecond},
	})
	must(t, err)
	t.Cleanup(n.Kill)
	must(t, n.WhenUp(t.Context()))
	return n
}

func join(t testing.TB, n *troupe.Node, typ shard.Type[deposit]) wallets {
	t.Helper()
	w, err := shard.Join(n, typ)
	must(t, err)
	return w
}

// patientRing keeps its lease on a loaded machine.
func patientRing() *shard.Ring {
	return &shard.Ring{Lease: time.Minute, Poll: 50 * time.Millisecond}
}

func onEveryStore(t *testing.T, f func(*testing.T, store.Store)) {
	for name, open := range map[string]func(*testing.T) (store.Store, error){
		"memory": func(*testing.T) (store.Store, error) { return store.NewMemory(), nil }, //nolint:unparam // the other stores can fail
		"sqlite": func(t *testing.T) (store.Store, error) {
			return sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "db")})
		},
		"postgres": func(t *testing.T) (store.Store, error) {
			return postgres.Open(t.Context(), postgres.Config{URL: pgtest.New(t).URL()})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, err := open(t)
			must(t, err)
			t.Cleanup(func() { db.Close() })
			f(t, db)
		})
	}
}
