//go:build full || acceptance

package entity_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/storetest"
)

// status describes the index by email.
func (d *directory) status() string {
	s := ok(index.List(d.t.Context(), d.Node(0)))[0]
	return strings.TrimSpace(s.State + " " + s.Progress)
}

func (d *directory) expectStatus(after time.Duration, want string) {
	d.t.Helper()
	time.Sleep(after)
	equal(d.t, d.status(), want)
}

// addIndexes deploys them over the entities that fill stores.
func (d *directory) addIndexes(nodes int, fill func()) {
	d.unindexed = true
	d.start(nodes)
	fill()
	d.unindexed = false
	for i := range nodes {
		d.restart(i)
	}
	synctest.Wait()
}

func (d *directory) expectError(id string, change profile, want error) {
	d.t.Helper()
	if err := d.edit(id, change); !errors.Is(err, want) {
		d.t.Errorf("%.80v for %s: got %v, want %v", change, id, err, want)
	}
}

func (d *directory) isIncomplete() bool {
	_, err := idsIn(d.t.Context(), d.App(0).byEmail, d.App(0).Client, entity.IndexQuery{Strict: true})
	return errors.Is(err, entity.ErrIncomplete)
}

func (d *directory) rebuild() {
	equal(d.t, index.Rebuild(d.t.Context(), d.Node(0), "profile", "email"), nil)
}

func TestIndexServesBesideADuplicate(t *testing.T) {
	for leaves, stays := range map[string]string{"u1": "u2", "u2": "u1"} {
		onDirectories(t, func(t *testing.T, d *directory) {
			d.addIndexes(2, func() {
				d.put("u1", profile{Email: "same u1 spare1"})
				d.put("u2", profile{Email: "same u2 spare2"})
				d.put("u3", profile{Email: "other"})
			})
			equal(t, d.email("other")+","+d.email("same"), "u3,u1 u2")
			d.expectStatus(time.Minute, "ready u1 and u2 have the same key")
			d.expectWait(1, "u1 and u2 have the same key")
			equal(t, d.isIncomplete(), false)
			for _, id := range []string{"u1", "u2"} {
				d.put(id, profile{Email: "same " + id, Points: 100})
				d.expectError(id, profile{Email: "same new"}, entity.ErrDuplicate)
				d.expectError("u4", profile{Email: id}, entity.ErrDuplicate)
				_, err := d.App(0).editOther(t.Context(), d.App(0).Client, "admin", profile{Team: "u4", Email: id})
				equal(t, errors.Is(err, entity.ErrDuplicate), true)
			}
			d.remove(leaves)
			for range 2 {
				d.expectError("u4", profile{Email: "same"}, entity.ErrDuplicate)
				equal(t, d.email("same"), stays+"=1")
				d.expectStatus(15*time.Second, "ready")
			}
		})
	}
}

func TestIndexLeavesOutWhatExceedsItsLimits(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		long, many := strings.Repeat("x", 600), ""
		for i := range 101 {
			many += fmt.Sprint(i, " ")
		}
		d.addIndexes(1, func() {
			d.put("long", profile{Email: long, Team: "panic"})
			d.put("many", profile{Email: many})
			d.put("sound", profile{Email: "a"})
		})
		equal(t, d.email(), "sound")
		equal(t, d.isIncomplete(), true)
		p := d.App(0)
		for _, id := range []string{"long", "many"} {
			equal(t, p.edit.SendDurable(t.Context(), p.Client, id, profile{Points: 100}), nil)
			d.put(id, profile{Points: 100})
			d.expectError(id, profile{Email: long + "y"}, persist.ErrTooLarge)
			d.expectError(id, profile{Email: many + "y"}, persist.ErrTooLarge)
		}
		d.put("long", profile{Email: long + " short"})
		d.expectError("long", profile{Email: long + " a"}, entity.ErrDuplicate)
		written := d.db.entries.Load()
		time.Sleep(time.Minute)
		equal(t, d.db.entries.Load(), written)
		d.expectWait(0, "long: persist: too large: a key of 603 bytes", "many: persist: too large: 101 keys", "no such team")
		equal(t, len(ok(deliver.DeadLetters(t.Context(), d.Node(0), 0, 10))), 0)
		d.put("long", profile{Email: "b"})
		d.put("many", profile{Email: "c"})
		equal(t, d.email(), "sound long=2 many=2")
		d.expectStatus(6*time.Second, "ready")
		equal(t, d.isIncomplete(), false)
	})
}

func TestIndexNamesFurtherFailuresOnceThereIsRoom(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.addIndexes(1, func() { d.fill(130, func(int) profile { return profile{Email: strings.Repeat("x", 600)} }) })
		equal(t, d.email(), "")
		equal(t, strings.HasSuffix(d.status(), "and 127 more"), true)
		for i := range 130 {
			if i != 99 { // the last in the order of IDs
				d.remove(fmt.Sprint("u", i))
			}
		}
		d.expectStatus(15*time.Second, "ready u99: persist: too large: a key of 603 bytes, limit 512")
	})
}

func TestIndexServesDuringARebuild(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(2)
		d.put("u1", profile{Email: "a"})
		d.db.paused.Store(true)
		d.rebuild()
		d.restart(1)
		d.expectStatus(time.Minute, "rebuilding 0 entities are indexed")
		d.put("u2", profile{Email: "b"})
		d.expectError("u3", profile{Email: "a"}, entity.ErrDuplicate)
		equal(t, d.email(), "u1 u2")
		d.db.paused.Store(false)
		d.expectStatus(10*time.Second, "ready")
	})
}

// The record stays writable, so the build could store its accusations.
func TestIndexBuildKeepsItsPlaceThroughAnOutage(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		const n = 1300
		d.db.paused.Store(true)
		d.addIndexes(1, func() { d.fill(n, func(i int) profile { return profile{Email: fmt.Sprint(i)} }) })
		d.db.delay.Store(int64(100 * time.Millisecond))
		d.db.paused.Store(false)
		const place = "1000 entities are indexed"
		for !strings.HasSuffix(d.status(), place) {
			time.Sleep(20 * time.Millisecond)
		}
		d.db.commits.Set(storetest.LoseRequest)
		d.db.down.Store(true)
		time.AfterFunc(35*time.Second, func() {
			d.db.commits.Set(storetest.None)
			d.db.down.Store(false)
		})
		for status := d.status(); status != "ready"; status = d.status() {
			waits := fmt.Sprint(observe.Of(d.Node(0)).Reporters.Waits())
			inPlace := strings.Contains(status, place) || strings.Contains(status, "1300 entities")
			if !inPlace || strings.Contains(waits, "change or delete") {
				t.Fatalf("the status is %q, and the waits are %s", status, waits)
			}
			time.Sleep(100 * time.Millisecond)
		}
		equal(t, len(strings.Fields(d.email())), n)
	})
}

func TestIndexIsBuiltBesideAnEntityThatHangs(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.db.paused.Store(true)
		d.addIndexes(1, func() { d.fill(2, func(i int) profile { return profile{Email: fmt.Sprint(i)} }) })
		equal(t, d.App(0).hang.Tell(t.Context(), d.App(0).Client, "u0", 50*time.Second), nil)
		d.db.paused.Store(false)
		d.expectStatus(10*time.Second, "ready")
		equal(t, d.email(), "u0 u1")
	})
}

func TestIndexKeysWaitForTheFirstBuild(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.db.paused.Store(true)
		d.addIndexes(2, func() { d.fill(5, func(i int) profile { return profile{Email: fmt.Sprint(i)} }) })
		p := d.App(0)
		patient := p.WithTimeout(time.Hour)
		equal(t, p.edit.Tell(t.Context(), p.Client, "u1", profile{Email: "first"}), nil)
		equal(t, p.edit.Tell(t.Context(), p.Client, "u1", profile{Email: "sent"}), nil)
		equal(t, p.edit.SendDurable(t.Context(), p.Client, "u2", profile{Email: "durable"}), nil)
		var callers sync.WaitGroup
		callers.Go(func() { ok(p.signUp(t.Context(), patient, "u3", profile{Email: "called"})) })
		callers.Go(func() { ok(p.editOther(t.Context(), patient, "admin", profile{Team: "u4", Email: "transaction"})) })
		callers.Go(func() {
			_, err := p.edit(t.Context(), patient, "thief", profile{Email: "0"})
			equal(t, errors.Is(err, entity.ErrDuplicate), true)
		})
		keyed := entity.WithKey(t.Context(), "k")
		_, err := p.edit(keyed, p.Client, "u5", profile{Email: "repeated"})
		equal(t, errors.Is(err, entity.ErrTemporary) && strings.Contains(err.Error(), "cannot check a new key yet"), true)
		d.put("keyless", profile{Points: 1})
		time.Sleep(7 * time.Minute) // more than a durable message's attempts
		d.expectWait(1, "calls that take a new key wait")
		d.db.paused.Store(false)
		d.expectStatus(10*time.Second, "ready")
		callers.Wait()
		ok(p.edit(keyed, p.Client, "u5", profile{Email: "repeated"}))
		time.Sleep(time.Minute)
		equal(t, d.email(), "u0 u3 u2 u5 u1 u4")
		equal(t, d.effects.Load(), 3)
	})
}

func TestIndexKeyPassesOnDuringABuildWhoseLastWriteFails(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.db.paused.Store(true)
		d.db.lostEnds.Store(4)
		d.addIndexes(1, func() { d.put("old", profile{Email: "a"}) })
		d.remove("old")
		time.AfterFunc(time.Second, func() { d.db.paused.Store(false) })
		d.put("new", profile{Email: "a"})
		d.expectStatus(10*time.Second, "ready")
		equal(t, d.email(), "new")
		equal(t, d.db.lostEnds.Load() <= 0, true)
	})
}

func TestIndexKeyThatWaitsOutlastsAMove(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.db.paused.Store(true)
		d.addIndexes(2, func() { d.put("u", profile{Email: "old"}) })
		p := d.App(0)
		equal(t, p.edit.Tell(t.Context(), p.Client, "u", profile{Email: "new", Points: 100}), nil)
		for node := range 2 {
			time.Sleep(time.Second)
			_ = p.Region().Move(t.Context(), p.Region().ShardOf("u"), d.Address(node)) // it may be there
			time.Sleep(3 * time.Second)
			equal(t, d.App(node).Region().Stats().Entities(), 1)
		}
		d.db.paused.Store(false)
		d.expectStatus(10*time.Second, "ready")
		equal(t, d.email("new"), "u=1")
	})
}

func TestIndexKeyThatWasGivenUpDuringARollbackIsFree(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.rebalanceEvery = -1 // on the node with the index, ann would free the key before the build does
		d.start(2)
		d.put("ann", profile{Email: "a"})
		d.put("bob", profile{Email: "b"})
		d.unindexed = true
		d.restart(0, 1)
		d.put("ann", profile{Email: "moved"})
		d.unindexed = false
		d.db.paused.Store(true)
		d.restart(0)
		region := d.App(0).Region()
		_ = region.Move(t.Context(), region.ShardOf("cy"), d.Address(0)) // it may be there
		time.Sleep(5 * time.Second)
		d.put("cy", profile{Email: "c"}) // a deployment that is under way stops no sign-up
		d.expectError("cy", profile{Email: "b"}, entity.ErrDuplicate)
		take := func() error {
			_, err := d.App(0).edit(entity.WithKey(t.Context(), "k"), d.App(0).Client, "cy", profile{Email: "a"})
			return err
		}
		equal(t, entity.OutcomeOf(take()), entity.Unknown)
		d.restart(1)
		time.AfterFunc(5*time.Second, func() { d.db.paused.Store(false) })
		equal(t, take(), nil)
		equal(t, d.email(), "cy bob ann")
	})
}

func TestIndexFollowsAChangedFunction(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(2)
		for id, email := range map[string]string{"ann": "Ann", "bob": "Bob", "cy": "Cy", "cy2": "CY"} {
			d.put(id, profile{Email: email})
		}
		d.folds = true
		d.restart(0, 1)
		d.put("ann", profile{})
		equal(t, d.email("ann"), "ann")
		d.expectStatus(15*time.Second, "ready cy and cy2 have the same key")
		equal(t, d.email("bob")+","+d.email("Bob"), "bob,")
		d.expectError("thief", profile{Email: "BOB"}, entity.ErrDuplicate)
		written := d.db.entries.Load()
		time.Sleep(time.Minute)
		equal(t, d.db.entries.Load(), written)
	})
}

func TestIndexFollowsANewStateName(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(2)
		d.put("ann", profile{Email: "Ann"})
		d.options, d.folds = []entity.Option{entity.StateName("v2")}, d.sourced
		if !d.sourced {
			d.options = append(d.options, entity.Upcast("state", func(p profile) profile { return profile{Email: strings.ToLower(p.Email)} }))
		}
		d.restart(0)
		d.expectStatus(5*time.Second, "rebuilding it starts again when all members have the same StateName and Upcast options")
		d.put("bob", profile{Email: "bob"})
		d.restart(1)
		d.expectStatus(6*time.Second, "ready") // During a rebuild, the builder reads the record every 5 s.
		equal(t, d.email("ann"), "ann")
		d.expectError("thief", profile{Email: "ann"}, entity.ErrDuplicate)
		written := d.db.entries.Load()
		slices.Reverse(d.options)
		d.restart(0, 1)
		d.expectStatus(5*time.Second, "ready")
		equal(t, d.db.entries.Load(), written)
	})
}

func TestIndexKeyNeedsNoRead(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(1)
		d.put("u1", profile{Email: "a"})
		d.expectError("u2", profile{Email: "a"}, entity.ErrDuplicate)
		equal(t, d.db.lookups.Load(), 0)
		written := d.db.entries.Load()
		d.expectError("u2", profile{Email: "a"}, entity.ErrDuplicate)
		equal(t, d.db.entries.Load(), written)
		time.Sleep(2 * time.Second)
		d.put("u2", profile{Email: "b"})
		equal(t, d.db.lookups.Load(), 1)
	})
}

func TestIndexIsNamedByATransaction(t *testing.T) {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	typ := entity.Stored[profile]("profile")
	set := entity.Method(typ, "set", func(s *profile, _ entity.Ctx, to profile) (int, error) { *s = to; return 0, nil })
	handOver := entity.Transaction(typ, "handOver", func(s *profile, c entity.Ctx, to profile) (int, error) {
		*s = profile{Email: "none", Team: "none"}
		return set(c, typ.On(c), "heir", to)
	})
	entity.NewIndex(typ, "email", func(s *profile) ([]entity.IndexKey, int) { return []entity.IndexKey{{s.Email}}, 0 }).Unique()
	entity.NewIndex(typ, "team", func(s *profile) ([]entity.IndexKey, int) { return []entity.IndexKey{{s.Team}}, 0 }).Unique()
	all := ok(typ.In(sandbox))
	for _, id := range []string{"ann", "bob"} {
		ok(set(t.Context(), all, id, profile{Email: id, Team: id}))
	}
	for taken, to := range map[string]profile{"email": {Email: "bob", Team: "ann"}, "team": {Email: "ann", Team: "bob"}} {
		_, err := handOver(t.Context(), all, "ann", to)
		equal(t, fmt.Sprint(err), fmt.Sprintf("entity: duplicate key in index %q", taken))
	}
}
