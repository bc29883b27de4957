//go:build full || acceptance

package entity_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

var indexedEntities = flag.Int("index.entities", 2500, "the number of entities to which an index is added")

func (d *directory) ring() driver.TypeID {
	return driver.TypeID{Cluster: d.Node(0).Name(), Type: "profile"}
}

// builder returns the node that has indexed some entities by team, or -1.
func (d *directory) builder() int {
	var r struct {
		Builder string
		Done    int
	}
	e := ok(d.db.Get(d.t.Context(), driver.Shard{Cluster: d.ring().Cluster, Type: "troupe.indexes", ID: "profile"}, "team"))
	equal(d.t, json.Unmarshal(e.Value, &r), nil)
	for i := range d.Size() {
		if r.Done > 0 && d.Node(i).ID().String() == r.Builder {
			return i
		}
	}
	return -1
}

func (d *directory) fill(n int, of func(i int) profile) {
	var writers sync.WaitGroup
	for first := range 100 {
		writers.Go(func() {
			for i := first; i < n; i += 100 {
				d.put(fmt.Sprint("u", i), of(i))
			}
		})
	}
	writers.Wait()
}

func (d *directory) expectBuilding(node int) {
	d.t.Helper()
	p := d.App(node)
	_, err := idsIn(d.t.Context(), p.byEmail, p.WithTimeout(5*time.Second), prefix())
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "being built") {
		d.t.Errorf("Find returned %v", err)
	}
}

func TestIndexOfAnEmptyTypeIsReadyAtOnce(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(3)
		began := time.Now()
		equal(t, d.email(), "")
		equal(t, time.Since(began) < time.Second, true)
	})
}

func TestANewNodeOnASlowStoreDoesNotReportABuild(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(2)
		d.put("u", profile{Email: "ann"})
		equal(t, d.email("ann"), "u")
		d.db.slowRead.Store(true)
		d.restart(1)
		p := d.App(1)
		_, err := idsIn(t.Context(), p.byEmail, p.WithTimeout(time.Second), prefix())
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "it waits for the store") {
			t.Errorf("Find returned %v", err)
		}
		d.expectWait(1, "cannot be read: it waits for the store")
		d.db.slowRead.Store(false)
		equal(t, d.email("ann"), "u")
	})
}

func TestIndexIsAddedUnderTrafficAndItsBuilderKilled(t *testing.T) {
	tier.Need(t, tier.Long)
	onDirectories(t, func(t *testing.T, d *directory) {
		n := *indexedEntities
		d.unindexed = true
		d.start(3)
		d.fill(n, func(i int) profile { return profile{Team: "old", Email: fmt.Sprint(i)} })
		time.Sleep(5 * time.Minute) // until they are passivated
		d.unindexed = false
		d.db.delay.Store(int64(200 * time.Millisecond))
		d.restart(2, 0)
		d.expectBuilding(2)
		d.expectWait(2, d.Address(1).String()+" hosts the type and does not declare")
		d.activations.Store(0)
		var traffic sync.WaitGroup
		var killed atomic.Int64
		survivor := func() *profiles { return d.App(int(killed.Load()+2) % 3) }
		traffic.Go(func() {
			for i := 0; i < 200; time.Sleep(20 * time.Millisecond) {
				p := survivor()
				if _, err := p.edit(t.Context(), p.Client, fmt.Sprint("u", i*(n/200)), profile{Team: "new"}); err == nil {
					i++
				}
			}
		})
		d.restart(1)
		for began := time.Now(); d.builder() < 0 && time.Since(began) < time.Minute; {
			time.Sleep(10 * time.Millisecond)
		}
		synctest.Wait()
		killed.Store(int64(d.builder()))
		d.expectWait(d.builder(), "000 entities are indexed")
		d.Kill(d.builder())
		p := survivor()
		count := func(x *entity.Index[profile, int], parts ...any) int {
			return len(strings.Fields(ok(idsIn(t.Context(), x, p.WithTimeout(time.Hour), prefix(parts...)))))
		}
		equal(t, count(p.byEmail), n)
		traffic.Wait()
		equal(t, [2]int{count(p.byTeam, "new"), count(p.byTeam, "old")}, [2]int{200, n - 200})
		active := p.Region().Stats().Entities()
		if active > 200 || d.activations.Load() > 600 { // a move activates again
			t.Errorf("%d entities are in memory, after %d activations", active, d.activations.Load())
		}
	})
}

func TestIndexIsBuiltAgainAfterARollback(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		const swapped = 500 // more conflicts than a record lists
		d.start(2)
		d.fill(swapped, func(i int) profile { return profile{Email: fmt.Sprint(i)} })
		d.put("o1", profile{Team: "ann"})
		d.put("o3", profile{Team: "ann", Email: "erased"})
		equal(t, d.team(prefix("ann")), "o1 o3")
		d.unindexed = true
		d.restart(0, 1)
		d.put("o1", profile{Team: "bob"})
		d.remove("o3")
		rows := ok(d.db.IndexRows(t.Context(), d.ring(), driver.IndexRange{Index: "email", To: "\xff", Limit: 1000}))
		equal(t, len(rows), swapped)
		d.fill(swapped, func(i int) profile { return profile{Email: fmt.Sprint(swapped - 1 - i)} })
		d.unindexed = false
		d.restart(0, 1)
		equal(t, d.team(prefix("ann"))+","+d.team(prefix("bob")), ",o1")
		for i := range swapped {
			equal(t, d.email(fmt.Sprint(i)), fmt.Sprint("u", swapped-1-i))
		}
		d.expectStatus(time.Minute, "ready")
	})
}

// plantRow stores a row of an entity that does not exist, as after a deletion by release 0.4.0.
func (d *directory) plantRow() {
	ring := d.ring()
	row := ok(d.db.IndexRows(d.t.Context(), ring, driver.IndexRange{Index: "team", To: "\xff", Limit: 1}))[0]
	w := driver.Write{Ownership: driver.Ownership{Shard: ring.Shard("planted"), Epoch: driver.Epoch{Term: 1}}, Entity: "gone"}
	w.Entries = []driver.IndexEntries{{Index: "team", Keys: []string{row.Key}, Value: row.Value}}
	equal(d.t, d.db.Claim(d.t.Context(), w.Ownership), nil)
	equal(d.t, d.db.Commit(d.t.Context(), driver.Batch{Writer: time.Now().String(), Number: 1, Writes: []driver.Write{w}}), nil)
	equal(d.t, d.team(prefix()), "gone u")
}

func TestIndexIsBuiltAgainOnRequest(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(2)
		d.put("u", profile{Team: "a"})
		equal(t, d.team(prefix()), "u")
		d.plantRow()
		equal(t, index.Rebuild(t.Context(), d.Node(1), "profile", "team"), nil)
		time.Sleep(time.Second)
		equal(t, d.team(prefix()), "u")
	})
}

func TestIndexBecomesUniqueWithoutAWait(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.notUnique = true
		d.start(2)
		d.put("u1", profile{Email: "a"})
		equal(t, d.email(), "u1")
		d.db.paused.Store(true)
		for _, rollback := range []bool{false, true, false} {
			d.notUnique = rollback
			d.restart(1)
			equal(t, d.email(), "u1")
		}
		d.restart(0)
		for _, id := range []string{"v1", "v2"} { // before the rebuild and during it
			d.put(id, profile{Email: id})
			equal(t, errors.Is(d.edit("u2", profile{Email: "a"}), entity.ErrDuplicate), true)
			equal(t, errors.Is(d.edit("u2", profile{Email: id}), entity.ErrDuplicate), true)
			time.Sleep(time.Minute)
		}
		d.db.paused.Store(false)
		time.Sleep(time.Minute)
		d.db.blind.Store(true) // so that only the commit can refuse the key
		equal(t, errors.Is(d.edit("u2", profile{Email: "a"}), entity.ErrDuplicate), true)
		equal(t, d.email(), "u1 v1 v2")
	})
}

func TestIndexIsDroppedAndDeclaredAgain(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(2)
		d.put("u", profile{Email: "a"})
		equal(t, d.email(), "u")
		d.unindexed = true
		d.restart(0)
		_, err := index.Drop(t.Context(), d.Node(0), "profile", "email")
		equal(t, errors.Is(err, index.ErrDeclared), true)
		d.restart(1)
		equal(t, ok(index.Drop(t.Context(), d.Node(0), "profile", "email")), true)
		equal(t, fmt.Sprint(ok(index.List(t.Context(), d.Node(0)))), "[{profile team false undeclared  []}]")
		d.put("u", profile{Email: "b"})
		d.unindexed = false
		d.restart(0, 1)
		equal(t, d.email("a")+","+d.email("b"), ",u")
		equal(t, errors.Is(d.edit("other", profile{Email: "b"}), entity.ErrDuplicate), true)
		d.put("other", profile{Email: "a"})
	})
}

func TestIndexIsASourceOfASweepThatDeletesDuringARebuild(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(1)
		d.fill(300, func(i int) profile { return profile{Team: fmt.Sprint(i % 3), Email: fmt.Sprint(i)} })
		p := d.App(0)
		source := func(ctx context.Context, after entity.IndexEntry[int]) iter.Seq2[entity.IndexEntry[int], error] {
			return p.byTeam.Find(ctx, p.Client, entity.IndexQuery{To: "2", After: after.Cursor})
		}
		runs := ok(workflow.New("erase", func(w workflow.Ctx, _ int) (int, error) {
			return workflow.Sweep(w, "all", source, 4, func(ctx context.Context, e entity.IndexEntry[int]) error {
				_, err := p.remove(entity.WithKey(ctx, entity.TaskKey(ctx)), p.Client, e.ID, entity.None{})
				return err
			})
		}).Join(d.Node(0)))
		d.db.delay.Store(int64(500 * time.Millisecond))
		equal(t, runs.Start(t.Context(), "1", 0), nil)
		for range 3 {
			time.Sleep(15 * time.Second)
			equal(t, index.Rebuild(t.Context(), d.Node(0), "profile", "team"), nil)
		}
		equal(t, ok(runs.Result(t.Context(), "1")), 200)
		equal(t, [2]int{len(strings.Fields(d.team(prefix()))), len(strings.Fields(d.email()))}, [2]int{100, 100})
	})
}

func TestIndexThatOneNodeHasLostIsReportedWithoutAReader(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(2)
		equal(t, d.email(), "")
		d.unindexed = true
		d.restart(1)
		time.Sleep(4 * time.Second)
		d.fill(30, func(int) profile { return profile{Points: 1} })
		time.Sleep(4 * time.Second)
		d.expectWait(0, d.Address(1).String()+" hosts the type and does not declare")
	})
}
