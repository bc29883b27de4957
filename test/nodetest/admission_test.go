//go:build full || acceptance

package nodetest

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/storage/storeuse"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

type option = func(*troupe.Config)

// newDatabase returns a store that nodes take for a shared one, unlike a bare memory store.
func newDatabase() *storetest.Faulty { return storetest.NewFaulty(store.NewMemory()) }

// copyRegistrations returns a database with the cluster's ID and rows, which last for ttl.
func (w *world) copyRegistrations(from store.Store, ttl time.Duration) store.Store {
	ctx, to := w.t.Context(), newDatabase()
	rows, err := from.Live(ctx, "troupe")
	for _, r := range rows {
		_, foundErr := to.Bootstrap(ctx, r.Cluster, r.ClusterID, ttl)
		_, registerErr := to.Register(ctx, r.Runner, ttl)
		err = errors.Join(err, foundErr, registerErr)
	}
	if err != nil || len(rows) == 0 {
		w.t.Fatalf("copied %d rows: %v", len(rows), err)
	}
	return to
}

func withAll(options ...option) option {
	return func(cfg *troupe.Config) {
		for _, o := range options {
			o(cfg)
		}
	}
}

func withSeeds(seeds ...string) option { return func(cfg *troupe.Config) { cfg.Seeds = seeds } }

func withLog(log *safeBuffer) option {
	return func(cfg *troupe.Config) { cfg.Log = slog.New(slog.NewTextHandler(log, nil)) }
}

func (w *world) startPair(options ...option) []*troupe.Node {
	nodes := []*troupe.Node{w.startWith("n1", withAll(options...)), w.startWith("n2", withAll(options...))}
	w.sees(30*time.Second, nodes, nodes)
	time.Sleep(5 * time.Second)
	return nodes
}

// wantUndisturbed fails the test if the membership of the nodes changes while during runs.
func (w *world) wantUndisturbed(nodes []*troupe.Node, during func()) {
	w.t.Helper()
	var changed atomic.Pointer[troupe.View]
	for _, n := range nodes {
		stop := n.Subscribe(func(v *troupe.View) {
			if len(v.Members) != len(nodes) || !v.Converged {
				changed.Store(v)
			}
		})
		defer stop()
	}
	during()
	if v := changed.Load(); v != nil {
		w.t.Errorf("the membership has changed to %+v", v)
	}
	w.wantPaused(false, nodes)
	w.sees(time.Second, nodes, nodes)
}

func (w *world) wantRefused(n *troupe.Node) {
	w.t.Helper()
	if err := n.Err(); !errors.Is(err, troupe.ErrRefused) || !strings.Contains(err.Error(), "another database") {
		w.t.Errorf("the node has ended with %v, want ErrRefused for another database; %v", err, n.Why())
	}
}

func TestNodeWithAnotherDatabaseIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		rowsLast time.Duration // 0 for an empty database
		seeds    []string
	}{
		"fresh copy":        {rowsLast: 12 * time.Second},
		"old copy":          {rowsLast: time.Second},
		"clock far behind":  {rowsLast: time.Hour},
		"copy, with seeds":  {rowsLast: time.Second, seeds: []string{"n1:2552"}},
		"empty, with seeds": {seeds: []string{"n1:2552", "n2:2552", "n3:2552"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				var log safeBuffer
				db, other := newDatabase(), store.Store(newDatabase())
				nodes := w.startPair(withStore(db), withSeeds(c.seeds...), withLog(&log))
				if c.rowsLast > 0 {
					other = w.copyRegistrations(db, c.rowsLast)
				}
				time.Sleep(2 * time.Second)
				var stranger *troupe.Node
				w.wantUndisturbed(nodes, func() {
					anyway := func(cfg *troupe.Config) { cfg.JoinAnyway = true }
					stranger = w.startWith("n3", withAll(withStore(other), withSeeds(c.seeds...), anyway))
					time.Sleep(20 * time.Second)
				})
				w.wantRefused(stranger)
				if !strings.Contains(log.String(), "it uses another database") {
					w.t.Errorf("the members' log does not name the cause:\n%s", log.String())
				}
			})
		})
	}
}

func TestNodeWithTheSameDatabaseJoinsAndRestarts(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		db := newDatabase()
		nodes := append(w.startPair(withStore(db)), nil)
		for range 2 {
			nodes[2] = w.startWith("n3", withStore(db))
			w.sees(5*time.Second, nodes, nodes)
			nodes[2].Kill()
		}
	})
}

// An outage proves nothing. The joiner neither gives up nor bootstraps a cluster beside the members.
func TestJoinWaitsOutADatabaseOutage(t *testing.T) {
	for _, side := range []string{"members", "joiner", "both"} {
		for _, fault := range []storetest.Fault{storetest.LoseAnswer, storetest.LoseRequest, storetest.Hang} {
			inWorld(t, func(t *testing.T, w *world) {
				db := newDatabase()
				paths := map[string]*storetest.Faulty{"members": storetest.NewFaulty(db), "joiner": storetest.NewFaulty(db), "both": db}
				nodes := w.startPair(withStore(paths["members"]))
				paths[side].Set(fault)
				joiner := w.startWith("n3", withAll(withStore(paths["joiner"]), withSeeds("n1:2552")))
				time.Sleep(30 * time.Second)
				if why := joiner.Why(); why.Status != 0 || !strings.Contains(why.String(), "same database") {
					t.Errorf("fault %d of %s: ended with %v; %v", fault, side, joiner.Err(), why)
				}
				paths[side].Set(storetest.None)
				nodes = append(nodes, joiner)
				w.sees(15*time.Second, nodes, nodes)
			})
		}
	}
}

func TestCopyIsNotAdmittedDuringAnOutage(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		db := newDatabase()
		nodes := w.startPair(withStore(db))
		other := w.copyRegistrations(db, time.Second)
		db.Set(storetest.LoseRequest)
		w.wantUndisturbed(nodes, func() {
			stranger := w.startWith("n3", withStore(other))
			time.Sleep(30 * time.Second)
			db.Set(storetest.None)
			time.Sleep(5 * time.Second)
			w.wantRefused(stranger)
		})
	})
}

func TestOneMemberWithTheDatabaseIsEnough(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		db := newDatabase()
		cut := storetest.NewFaulty(db)
		nodes := w.startOn(cut, cut, cut, db)
		cut.Set(storetest.Hang)
		nodes = append(nodes, w.startWith("n5", withStore(db)))
		w.sees(10*time.Second, nodes, nodes)
	})
}

func TestJoinerTakesOverOnceMembersWithoutTheDatabaseStop(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		db := newDatabase()
		cut := storetest.NewFaulty(db)
		nodes := w.startPair(withStore(cut))
		cut.Set(storetest.LoseRequest)
		next := []*troupe.Node{w.startWith("n3", withStore(db))}
		time.Sleep(30 * time.Second)
		nodes[0].Kill()
		nodes[1].Kill()
		w.sees(10*time.Second, next, next)
	})
}

// A failover to an asynchronous standby can lose the write that a member is asked to find.
func TestOneLostMarkerIsNoRefusal(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		db := newDatabase()
		behind := storetest.NewFaulty(db)
		nodes := w.startPair(withStore(behind))
		behind.Set(storetest.Stale)
		nodes = append(nodes, w.startWith("n3", withStore(db)))
		time.Sleep(100 * time.Millisecond)
		behind.Set(storetest.None)
		w.sees(5*time.Second, nodes, nodes)
	})
}

// Staging has bootstrapped behind a firewall. Once that opens, it invites its seeds, which are production's.
func TestStagingClusterCannotRecruitProduction(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		db, at := newDatabase(), troupe.Address{Host: "staging", Port: 2552}
		nodes := w.startPair(withStore(db))
		for _, n := range nodes {
			w.net.Cut(at, n.ID().Address)
		}
		staging := []*troupe.Node{w.startWith(at.Host, withAll(withStore(w.copyRegistrations(db, time.Second)), withSeeds(w.seeds...)))}
		w.sees(30*time.Second, staging, staging)
		w.wantUndisturbed(nodes, func() {
			for _, n := range nodes {
				w.net.Heal(at, n.ID().Address)
			}
			time.Sleep(20 * time.Second)
		})
		nodes[0].Kill()
		nodes[1].Kill()
		time.Sleep(15 * time.Second) // no live row says which cluster to join
		w.startPair(withStore(db), withSeeds(w.seeds...))
		w.sees(time.Second, staging, staging)
	})
}

// A node that waits for its own cluster has the time to check an invitation, or the answer of a wrong seed.
func TestNodeWithoutStoredWorkStaysWithItsDatabase(t *testing.T) {
	for _, invited := range []bool{false, true} {
		inWorld(t, func(_ *testing.T, w *world) {
			db := newDatabase()
			cut := storetest.NewFaulty(db)
			nodes := w.startPair(withStore(cut))
			theirs, ours := withSeeds(), withSeeds("staging:2552")
			if invited {
				theirs, ours = withSeeds("n3:2552"), withSeeds()
			}
			staging := []*troupe.Node{w.startWith("staging", withAll(withStore(newDatabase()), theirs))}
			w.sees(30*time.Second, staging, staging)
			cut.Set(storetest.LoseRequest)
			time.Sleep(15 * time.Second) // no live row says which cluster to join
			w.wantUndisturbed(staging, func() {
				w.startWith("n3", withAll(withStore(db), ours))
				time.Sleep(20 * time.Second)
			})
			w.sees(time.Second, nodes, nodes)
		})
	}
}

// Each new node is a seed of the other cluster, and is invited by it.
func TestClustersThatSwapAnAddressStayApart(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		inA := withAll(withStore(newDatabase()), withSeeds("n1:2552", "n2:2552"))
		inB := withAll(withStore(newDatabase()), withSeeds("n3:2552", "n4:2552"))
		b := []*troupe.Node{w.startWith("n3", inB), w.startWith("n4", inB)}
		a := w.startPair(inA)
		a[1].Kill()
		b[1].Kill()
		a[1], b[1] = w.startWith("n4", inA), w.startWith("n2", inB)
		w.sees(time.Minute, a, a)
		w.sees(time.Minute, b, b)
		a = append(a, w.startWith("n5", inA))
		w.sees(5*time.Second, a, a)
	})
}

func TestCopyWithAMembersAddressDoesNotReplaceIt(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		db := newDatabase()
		nodes := w.startPair(withStore(db))
		w.wantUndisturbed(nodes, func() {
			advertise := func(cfg *troupe.Config) { cfg.Advertise = "n2:2552" }
			w.startWith("staging", withAll(withStore(w.copyRegistrations(db, 12*time.Second)), advertise))
			time.Sleep(30 * time.Second)
		})
	})
}

func TestNodesWithoutASharedStoreJoin(t *testing.T) {
	for name, own := range map[string]option{
		"none":    withAll(),
		"memory":  func(cfg *troupe.Config) { cfg.Store = store.NewMemory() },
		"private": func(cfg *troupe.Config) { cfg.Store, cfg.PrivateStore = newDatabase(), true },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				nodes := []*troupe.Node{w.startWith("n1", own)}
				nodes = append(nodes, w.startWith("n2", withAll(own, withSeeds("n1:2552"))))
				w.sees(5*time.Second, nodes, nodes)
			})
		})
	}
}

// Package app gives each machine its own file by default.
func TestNodesWithoutStoredWorkMayHaveADatabaseEach(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		nodes := []*troupe.Node{w.startWith("n1", withStore(newDatabase())), nil}
		own := withAll(withStore(newDatabase()), withSeeds("n1:2552"))
		for range 2 {
			nodes[1] = w.startWith("n2", own)
			w.sees(40*time.Second, nodes, nodes)
			time.Sleep(5 * time.Second)
			nodes[1].Kill()
		}
	})
}

func TestPrivateStoreDoesNotOpenASharedOne(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.startPair(withStore(newDatabase()))
		stranger := w.startWith("n3", withAll(withStore(store.NewMemory()), withSeeds(w.seeds...)))
		time.Sleep(5 * time.Second)
		w.wantRefused(stranger)
	})
}

func TestMemberWithoutAStoreDoesNotAdmitACopy(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		db := newDatabase()
		majority := func(cfg *troupe.Config) { cfg.Downing.Strategy = sbr.KeepMajority{} }
		nodes := w.startPair(withStore(db), majority)
		nodes = append(nodes, w.startWith("n3", withAll(withSeeds("n1:2552"), majority)))
		w.sees(5*time.Second, nodes, nodes)
		time.Sleep(5 * time.Second)
		w.wantUndisturbed(nodes, func() {
			stranger := w.startWith("n4", withAll(withStore(w.copyRegistrations(db, time.Second)), withSeeds("n3:2552"), majority))
			time.Sleep(20 * time.Second)
			w.wantRefused(stranger)
		})
		nodes = append(nodes, w.startWith("n5", withAll(withStore(db), withSeeds("n3:2552"), majority)))
		w.sees(5*time.Second, nodes, nodes)
	})
}

func TestNodeWithoutAStoreJoinsAnyway(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		nodes := w.startPair(withStore(newDatabase()))
		anyway := func(cfg *troupe.Config) { cfg.JoinAnyway = true }
		nodes = append(nodes, w.startWith("n3", withAll(withSeeds(w.seeds...), anyway)))
		w.sees(5*time.Second, nodes, nodes)
	})
}

func TestSeedWithoutAStoreDoesNotAdmitAnotherDatabase(t *testing.T) {
	for name, apart := range map[string]time.Duration{"later": 10 * time.Second, "at the same time": 0} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				majority := func(cfg *troupe.Config) { cfg.Downing.Strategy = sbr.KeepMajority{} }
				seed := w.startWith("n1", majority)
				time.Sleep(5 * time.Second)
				start := func(name string, db store.Store) *troupe.Node {
					n := w.startWith(name, withAll(withStore(db), withSeeds("n1:2552"), majority))
					if err := storeuse.Of(n).Need(); err != nil { // as a durable type does
						t.Fatal(err)
					}
					return n
				}
				admitted := start("n2", newDatabase())
				time.Sleep(apart)
				stranger := start("n3", newDatabase())
				time.Sleep(20 * time.Second)
				if apart == 0 && admitted.Err() != nil {
					admitted, stranger = stranger, admitted
				}
				w.wantRefused(stranger)
				admitted.Kill()
				nodes := []*troupe.Node{seed, start(admitted.ID().Host, admitted.Store()), start("n4", admitted.Store())}
				w.sees(20*time.Second, nodes, nodes)
			})
		})
	}
}

func TestJoinersDoNotDecideForAMemberInAnOutage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		majority := func(cfg *troupe.Config) { cfg.Downing.Strategy = sbr.KeepMajority{} }
		start := func(name string, db store.Store) *troupe.Node {
			n := w.startWith(name, withAll(withStore(db), withSeeds("n1:2552"), majority))
			if err := storeuse.Of(n).Need(); err != nil {
				t.Fatal(err)
			}
			return n
		}
		db, other := newDatabase(), newDatabase()
		seed := w.startWith("n1", majority)
		time.Sleep(5 * time.Second)
		nodes := []*troupe.Node{seed, start("n2", db)}
		time.Sleep(20 * time.Second)
		db.Set(storetest.LoseRequest)
		first, second := start("n3", other), start("n4", other)
		time.Sleep(5 * time.Second)
		db.Set(storetest.None)
		time.Sleep(20 * time.Second)
		w.wantRefused(first)
		w.wantRefused(second)
		w.sees(time.Second, nodes, nodes)
	})
}
