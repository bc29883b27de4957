package entity_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

func TestKeysReturnTheOriginalResult(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		for range 2 {
			a.start(1, nil)
			a.expect("rejected", -1, ErrFunds)
			for i := range 60 {
				a.expect(fmt.Sprint("\x00", i%30), 1, i%30+1)
			}
			a.expect("rejected", 2, entity.ErrKeyReused)
			a.expect("", -99, ErrFunds)
			a.expect("", 0, 30)
		}
		equal(t, a.effects.Load(), 30)
	})
}

func TestKeysExpire(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		client, _ := a.typ.In(sandbox)
		for _, want := range []int{1, 1, 2} {
			got, _ := a.add(entity.WithKey(t.Context(), "k"), client, "a", 1)
			equal(t, got, want)
			time.Sleep(23 * time.Hour)
		}
	})
}

func TestOutputWaitsForTheCommit(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.LoseRequest, storetest.LoseAnswer, storetest.Delay} {
		bothKinds(t, func(t *testing.T, a *app) {
			a.start(1, nil)
			a.expect("", 0, 0)
			a.db.commits.Set(fault)
			var all sync.WaitGroup
			var replies atomic.Int64
			call := func(key string, n int, want any) {
				all.Go(func() { a.expect(key, n, want); replies.Add(1) })
				synctest.Wait()
			}
			call("k", 1, 1)
			for i := 2; i <= 50; i++ {
				call("", 1, i)
			}
			call("k", 1, 1)
			call("", 0, 50)
			call("", -51, ErrFunds)
			time.Sleep(15 * time.Second)
			equal(t, replies.Load()+a.effects.Load(), 0)
			a.db.commits.Set(storetest.None)
			all.Wait()
			equal(t, a.db.batches.Load(), 2)
			a.db.commits.Deliver(t.Context())
			a.start(1, nil)
			a.expect("", 0, 50)
		})
	}
}

func TestRedeliveryAfterACrashAppliesOnce(t *testing.T) {
	for _, ring := range []*shard.Ring{nil, {}} {
		for _, fault := range []storetest.Fault{storetest.LoseRequest, storetest.LoseAnswer} {
			bothKinds(t, func(t *testing.T, a *app) {
				a.start(3, ring)
				time.Sleep(time.Minute)
				a.expect("", 1, 1)
				host := a.Index(a.App(0).Region().Why(t.Context(), "a").Home)
				entry := a.App((host + 1) % 3)
				a.db.commits.Set(fault)
				time.AfterFunc(time.Second, func() {
					equal(t, a.add.Tell(t.Context(), entry, "a", 100), nil)
					time.Sleep(time.Second)
					a.Kill(host)
					a.db.commits.Set(storetest.None)
				})
				equal(t, fmt.Sprint(a.add(t.Context(), entry, "a", 10)), "11 <nil>")
				equal(t, fmt.Sprint(a.add(t.Context(), entry, "a", 0)), "111 <nil>")
			})
		}
	}
}

func TestFencedCommandRunsUnderTheNextEpoch(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		a.start(1, nil)
		a.expect("", 1, 1)
		newer := a.db.last.Load().Writes[0].Ownership
		newer.Epoch.Term++
		equal(t, a.db.Claim(t.Context(), newer), nil)
		a.expect("", 1, 2)
		equal(t, a.db.last.Load().Writes[0].Ownership.Epoch.Compare(newer.Epoch), 1)
	})
}

func TestPER02ConflictReloads(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		other := newApp(t, a.sourced)
		other.start(1, nil)
		other.expect("", 10, 10)
		a.start(1, nil)
		a.expect("claim", 0, 0)
		behind := *other.db.last.Load()
		behind.Writes[0].Ownership = a.db.last.Load().Writes[0].Ownership
		equal(t, a.db.Commit(t.Context(), behind), nil)
		a.expect("", 1, store.ErrConflict)
		a.expect("", 1, 11)
		a.expect("", 1, 12)
	})
}

func (a *app) fill(n int) {
	a.start(1, nil)
	for i := range n {
		a.expect("", 1, i+1)
	}
}

func TestPER03UnreadableSnapshot(t *testing.T) {
	for keep, want := range map[int]any{0: 25, 3: persist.ErrUnreadable} {
		bubble(t, keep, func(t *testing.T) {
			old := newApp(t, true, entity.SnapshotEvery(10), entity.KeepEvents(keep))
			old.fill(25)
			old.start(1, nil)
			old.expect("", 0, 25)
			old.Close()
			a := newApp(t, true, entity.StateName("state.v2"), entity.Removed("state:")) // with KeepEvents, Join would refuse it
			a.db = old.db
			a.start(1, nil)
			a.expect("", 0, want)
		})
	}
}

func TestPER06DamageStopsOneEntity(t *testing.T) {
	without := func(seq int64) func(*driver.History) {
		return func(h *driver.History) {
			h.Events = slices.DeleteFunc(h.Events, func(r driver.Record) bool { return r.Seq == seq })
		}
	}
	for want, damage := range map[string]func(*driver.History){
		"70: gap in the journal: expected 70, got 71": without(70),
		"61: gap in the journal":                      without(61),
		"100: events up to 100 are missing":           without(100),
		"62: unknown event":                           func(h *driver.History) { h.Events[1].Name = "new" },
		"63: checksum":                                func(h *driver.History) { h.Events[2].Data[0]++ },
	} {
		bubble(t, want, func(t *testing.T) {
			a := newApp(t, true, entity.SnapshotEvery(60))
			a.fill(100)
			a.db.alter = func(q driver.Query, h *driver.History) {
				if q.Entity == "a" {
					damage(h)
				}
			}
			a.start(1, nil)
			_, err := a.add(t.Context(), a.App(0), "a", 1)
			why := a.App(0).Region().Why(t.Context(), "a").String()
			if !errors.Is(err, persist.ErrUnreadable) || !strings.Contains(err.Error(), `counter "a" at sequence number `+want) || !strings.Contains(why, want) {
				t.Errorf("error: %v\nwhy: %s", err, why)
			}
			equal(t, fmt.Sprint(a.add(t.Context(), a.App(0), "e", 1)), "1 <nil>") // same shard
			a.db.alter = nil
			a.expect("", 1, 101)
		})
	}
}

func TestDeleteErasesALongHistory(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		grow := entity.Method(a.typ, "grow", func(s *counter, c entity.Ctx, n int) (sum int, err error) {
			for range n {
				sum, err = a.change(s, c, 1)
			}
			return sum, err
		})
		erase := entity.Method(a.typ, "erase", func(s *counter, c entity.Ctx, _ int) (int, error) { c.Delete(); return s.Sum, nil })
		a.start(1, nil)
		a.expect("k", 1, 1)
		equal(t, fmt.Sprint(grow(t.Context(), a.App(0), "a", 12000)), "12001 <nil>")
		equal(t, fmt.Sprint(erase(t.Context(), a.App(0), "a", 0)), "12001 <nil>")
		equal(t, len(a.stored().Events), 0)
		a.expect("k", 1, 1)
		a.expect("", 7, 7)
		if a.sourced {
			a.db.alter = func(_ driver.Query, h *driver.History) { h.Snapshot.Checksum++ }
		}
		a.start(1, nil)
		a.expect("", 0, 7)
	})
}

func TestUpcasting(t *testing.T) {
	type wide struct{ Tenths int64 }
	bothKinds(t, func(t *testing.T, a *app) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		old, _ := a.typ.In(sandbox)
		equal(t, fmt.Sprint(a.add(t.Context(), old, "a", 3)), "3 <nil>")
		sandbox.Restart()
		next := entity.Stored[wide]("counter", entity.StateName("v2"),
			entity.Upcast("state", func(c counter) wide { return wide{int64(c.Sum) * 10} }))
		if a.sourced {
			next = entity.EventSourced("counter", func(w *wide, e any) { w.Tenths += e.(int64) },
				entity.Event[int64]("v2"), entity.Upcast("added", func(n int) int64 { return int64(n) * 10 }))
		}
		get := entity.Method(next, "get", func(w *wide, _ entity.Ctx, _ int) (int64, error) { return w.Tenths, nil })
		client, _ := next.In(sandbox)
		equal(t, fmt.Sprint(get(t.Context(), client, "a", 0)), "30 <nil>")
	})
}

// An outage ends the ring lease, which stops the entity while its commit is unresolved.
func TestStopDuringAnUnresolvedCommit(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, fault := range []storetest.Fault{storetest.LoseRequest, storetest.LoseAnswer, storetest.Delay} {
		bothKinds(t, func(t *testing.T, a *app) {
			db := a.db.commits
			a.Cluster = troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[counter], error) {
				return a.typ.Join(n, entity.Sharding{Shards: 4, Ring: new(shard.Ring)})
			}, func(_ int, c *troupe.Config) { c.Store = db })
			for i := range 20 {
				a.expect(fmt.Sprint(i), 1, i+1)
			}
			db.Set(fault)
			for range 2000 { // more than the entity may hold
				equal(t, a.add.Tell(t.Context(), a.App(0), "a", 1), nil)
				synctest.Wait()
			}
			time.Sleep(time.Minute)
			db.Set(storetest.None)
			time.Sleep(time.Minute)
			db.Deliver(t.Context())
			a.expect("", 1, 2021)
		})
	}
}
