package e2e

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

func refused(t *testing.T, n *troupe.Node, typ shard.Type[deposit], mentions ...string) {
	t.Helper()
	_, err := shard.Join(n, typ)
	if !errors.Is(err, shard.ErrLayout) || slices.ContainsFunc(mentions, func(s string) bool { return !strings.Contains(err.Error(), s) }) {
		t.Fatalf("Join = %v, want ErrLayout that mentions %q", err, mentions)
	}
}

func byLength(typ shard.Type[deposit]) shard.Type[deposit] {
	typ.ShardOf = func(id string, shards int) int { return len(id) % shards }
	return typ
}

func TestStoredShardCountIsAdoptedOrRefused(t *testing.T) {
	tier.Need(t, tier.Full)
	onEveryStore(t, func(t *testing.T, db store.Store) {
		n, ids := startNode(t, db), accounts(50)
		credit(t, join(t, n, walletType("w", 0, nil)), ids, 1)
		join(t, n, walletType("stateless", 5, nil))
		must(t, n.Leave(t.Context()))

		n = startNode(t, db)
		refused(t, n, walletType("w", 300, nil), "Shards differs", "1000 shards", "300 shards", "set Shards to 1000")
		if _, err := shard.Join(n, walletType("w", 300, nil)); strings.Contains(err.Error(), "ShardOf") {
			t.Errorf("Join = %v, but ShardOf is unchanged", err)
		}
		refused(t, n, byLength(walletType("w", 0, nil)), "ShardOf differs", "stored with", "declared with")
		credit(t, join(t, n, walletType("w", 0, patientRing())), ids, 2)
		join(t, n, walletType("stateless", 6, nil))
	})
}

// storeUnrecorded writes balances of 1 as 0.1.0 does.
func storeUnrecorded(t *testing.T, db store.Store, typ string, shards int, ids []string) {
	for _, id := range ids {
		s := driver.Shard{Cluster: "troupe", Type: typ, ID: strconv.Itoa(placement.JavaHash(id, shards))}
		key := "state/" + strings.NewReplacer("%", "%25", "/", "%2F").Replace(id) + "/balance"
		_, err := db.Put(t.Context(), driver.Ownership{Shard: s, Epoch: driver.Epoch{Term: 1, N: 1}}, key, 0, []byte("1"))
		must(t, err)
	}
}

func TestShardCountIsInferredFromExistingKeys(t *testing.T) {
	tier.Need(t, tier.Full)
	onEveryStore(t, func(t *testing.T, db store.Store) {
		n := startNode(t, db)
		ids := append(accounts(20), "a", "a/b%2F", "polygenelubricants", strings.Repeat("x", driver.MaxKey-len("state//balance")))
		for _, shards := range []int{1, 64, 300, 1000} {
			name := strconv.Itoa(shards)
			storeUnrecorded(t, db, name, shards, ids)
			refused(t, n, walletType(name, 500, nil), name+" shards", "500 shards")
			refused(t, n, byLength(walletType(name, 1000, nil)))
			credit(t, join(t, n, walletType(name, 0, nil)), ids, 2)
		}
		storeUnrecorded(t, db, "mixed", 1000, ids)
		storeUnrecorded(t, db, "mixed", 300, ids)
		refused(t, n, walletType("mixed", 0, nil), "300", "1000")
		credit(t, join(t, n, walletType("mixed", 1000, nil)), ids, 2)
	})
}

func TestShardCountIsCheckedAfterAJoinDuringAnOutage(t *testing.T) {
	db := storetest.NewFaulty(store.NewMemory())
	storeUnrecorded(t, db, "w", 64, accounts(20))
	n := startNode(t, db)
	db.Set(storetest.LoseRequest)
	w := join(t, n, walletType("w", 0, nil))
	db.Set(storetest.None)
	if got, err := actor.Ask(t.Context(), w.Ref("account-1"), deposit{}); !errors.Is(err, shard.ErrLayout) {
		t.Errorf("balance = %d, %v; want ErrLayout", got, err)
	}
}

var (
	oddIDs = []string{
		"a\x00b", "a%00b", "\xff", "\xfe", "\ufffd", "polygenelubricants", "GydZG_", `'; --\`,
		strings.Repeat("/", 1000), strings.Repeat("x", 2040), strings.Repeat("\x00", driver.MaxKey),
	}
	// Tell refuses these with Remember. Both are in one shard.
	longIDs = []string{strings.Repeat("x", 10_000) + "Aa", strings.Repeat("x", 10_000) + "BB"}
)

func TestEveryAcceptedIDKeepsItsStateAndIsRemembered(t *testing.T) {
	tier.Need(t, tier.Full)
	onEveryStore(t, func(t *testing.T, db store.Store) {
		for run := 1; run <= 2; run++ {
			n := startNode(t, db)
			for name, ring := range map[string]*shard.Ring{"coordinator": nil, "ring": patientRing()} {
				credit(t, join(t, n, walletType(name, 10, ring)), slices.Concat(oddIDs, longIDs), run)
				typ, started := walletType(name+".remembered", 10, ring), make(chan string, 100)
				typ.Remember = true
				typ.Start = func(c *actor.Ctx[deposit]) (actor.Behavior[deposit], error) {
					started <- c.Name()
					return startWallet(c)
				}
				w := join(t, n, typ)
				for missing := slices.Clone(oddIDs); run == 2 && len(missing) > 0; {
					select {
					case id := <-started:
						missing = slices.DeleteFunc(missing, func(s string) bool { return s == id })
					case <-time.After(time.Minute):
						t.Fatalf("%s: not restarted: %.20q", name, missing)
					}
				}
				credit(t, w, oddIDs, run)
			}
			must(t, n.Leave(t.Context()))
		}
	})
}

func TestEntitiesResumeAfterLosingTheStoreAndANode(t *testing.T) {
	tier.Need(t, tier.Full)
	for placed, ring := range map[string]*shard.Ring{"coordinator": nil, "ring": {}} {
		for _, loss := range []string{"crash", "partition"} {
			t.Run(placed+"/"+loss, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					db, ids := storetest.NewFaulty(store.NewMemory()), slices.Concat(accounts(30), oddIDs, longIDs)
					c := troupetest.New(t, 3, func(n *troupe.Node) (wallets, error) { return shard.Join(n, walletType("w", 30, ring)) },
						func(_ int, cfg *troupe.Config) { cfg.Store = db })
					credit(t, c.App(1), ids, 1)
					time.Sleep(5 * time.Second)
					db.Set(storetest.Hang)
					if loss == "crash" {
						c.Kill(0)
					} else {
						c.Partition(0)
					}
					time.Sleep(20 * time.Second)
					db.Set(storetest.None)
					credit(t, c.App(1), ids, 2)
					credit(t, c.App(2), ids, 3)
				})
			})
		}
	}
}
