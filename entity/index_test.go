//go:build full || acceptance

package entity_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/indextest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/wire"
)

func TestIndexQueries(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		at := func(hour, minute int) time.Time { return time.Date(2027, 1, 1, hour, minute, 0, 0, time.UTC) }
		d.start(1)
		d.put("o1", profile{Team: "ann", Joined: at(10, 0)})
		d.put("o2", profile{Team: "anna", Joined: at(11, 0)})
		d.put("o3", profile{Team: "ann", Joined: at(9, 0)})
		d.put("never changed", profile{})
		d.restart(0)
		d.activations.Store(0)
		ann := entity.IndexKey{"ann"}
		equal(t, d.team(entity.IndexQuery{}), "o3 o1 o2")
		equal(t, d.team(entity.IndexQuery{Prefix: ann}), "o3 o1")
		equal(t, d.team(entity.IndexQuery{Prefix: ann, Reverse: true}), "o1 o3")
		equal(t, d.team(entity.IndexQuery{Prefix: ann, From: at(9, 30)}), "o1")
		equal(t, d.team(entity.IndexQuery{Prefix: ann, From: at(9, 0), To: at(10, 0)}), "o3")
		equal(t, d.team(entity.IndexQuery{From: "ann", To: "anna", Reverse: true}), "o1 o3")
		equal(t, d.team(prefix("ann", at(10, 0).In(time.FixedZone("", 3600)))), "o1")
		equal(t, d.team(prefix(strings.Repeat("a", 1<<20))), "")
		equal(t, d.activations.Load(), 0)
		for _, q := range []entity.IndexQuery{prefix(1.5), prefix(nil), {From: []int{1}}, {After: "x"}} {
			_, err := idsIn(t.Context(), d.App(0).byTeam, d.App(0).Client, q)
			equal(t, errors.Is(err, store.ErrBadArgument), true)
		}
	})
}

func TestIndexPagesAndCursors(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(1)
		ids := map[string]bool{`"quoted"`: true, "`raw`": true, "\xff\x00": true, strings.Repeat("long", 200): true}
		for i := range 400 {
			ids[fmt.Sprint(i)] = true
		}
		for id := range ids {
			d.put(id, profile{Team: "a"})
		}
		p := d.App(0)
		for _, reverse := range []bool{false, true} {
			q := entity.IndexQuery{Prefix: entity.IndexKey{"a"}, Reverse: reverse}
			seen, count := map[string]bool{}, 0
			for e, err := range p.byTeam.Find(t.Context(), p.Client, q) {
				equal(t, err == nil && ids[e.ID], true)
				seen[e.ID] = true
				count++
				if count == 100 {
					q.After = e.Cursor
					d.remove(e.ID)
					equal(t, len(strings.Fields(d.team(q))), len(ids)-100)
					d.put(e.ID, profile{Team: "a"})
				}
			}
			equal(t, [2]int{len(seen), count}, [2]int{len(ids), len(ids)})
			_, otherIndex := idsIn(t.Context(), p.byEmail, p.Client, q)
			q.Prefix[0] = "b"
			_, otherPrefix := idsIn(t.Context(), p.byTeam, p.Client, q)
			equal(t, errors.Is(otherIndex, store.ErrBadArgument) && errors.Is(otherPrefix, store.ErrBadArgument), true)
			equal(t, d.team(entity.IndexQuery{From: "b", After: q.After, Reverse: reverse}), "")
			equal(t, d.team(entity.IndexQuery{To: "a", After: q.After, Reverse: reverse}), "")
		}
	})
}

func TestIndexShowsEveryAcknowledgedChange(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(2)
		for i := range 1000 {
			d.put("u", profile{Team: fmt.Sprint(i + 1)})
			equal(t, d.team(prefix(fmt.Sprint(i+1)))+","+d.team(prefix(fmt.Sprint(i))), "u,")
		}
		p := d.App(0)
		for _, change := range []profile{{Team: "a"}, {Team: "b"}, {Points: 100}, {Team: "c"}, {Points: 100}} { // they share a write
			equal(t, p.edit.Tell(t.Context(), p.Client, "u", change), nil)
		}
		equal(t, ok(p.teammates(t.Context(), p.Client, "u", "c")), "u=2")
		equal(t, d.team(prefix()), "u=2")
	})
}

func TestIndexGivesAKeyToOneOfMany(t *testing.T) {
	for _, kill := range []bool{false, true} {
		onDirectories(t, func(t *testing.T, d *directory) {
			d.start(3)
			var winners, points atomic.Int64
			var callers sync.WaitGroup
			for i := range 50 {
				callers.Go(func() {
					p, id := d.App(1+i%2), fmt.Sprint("u", i)
					_, err := p.signUp(entity.WithKey(t.Context(), "k"), p.Client, id, profile{Email: "x@example.com", Points: 1})
					if err == nil {
						winners.Add(1)
					} else if !errors.Is(err, entity.ErrDuplicate) || entity.OutcomeOf(err) != entity.Rejected {
						t.Error(err)
					}
					points.Add(int64(ok(p.edit(t.Context(), p.Client, id, profile{}))))
				})
			}
			if kill {
				time.Sleep(1500 * time.Microsecond)
				d.Kill(0)
			}
			callers.Wait()
			time.Sleep(time.Minute)
			equal(t, [3]int64{winners.Load(), points.Load(), int64(len(strings.Fields(d.team(prefix()))))}, [3]int64{1, 1, 1})
			equal(t, d.email(), d.team(prefix()))
			if !kill { // which may skip a timer, or repeat a method
				equal(t, d.effects.Load(), 3)
			}
		})
	}
}

// A repeated duplicate is found once by the read before the commit, and once by the commit.
func onBothChecks(t *testing.T, f func(*testing.T, *directory)) {
	for _, blind := range []bool{false, true} {
		onDirectories(t, func(t *testing.T, d *directory) {
			d.db.blind.Store(blind)
			f(t, d)
		})
	}
}

func TestIndexDuplicateIsTheResultOfItsKey(t *testing.T) {
	onBothChecks(t, func(t *testing.T, d *directory) {
		d.options = []entity.Option{entity.Expire(time.Minute)}
		d.start(1)
		for email, free := range map[string]func(){"deleted": func() { d.remove("winner") }, "expired": func() { time.Sleep(3 * time.Minute) }} {
			take := func(key string) error {
				_, err := d.App(0).edit(entity.WithKey(t.Context(), email+key), d.App(0).Client, "loser", profile{Email: email})
				return err
			}
			d.put("winner", profile{Email: email})
			equal(t, fmt.Sprint(take("1")), `entity: duplicate key in index "email"`)
			free()
			equal(t, errors.Is(take("1"), entity.ErrDuplicate), true)
			equal(t, take("2"), nil)
			equal(t, d.email(email), "loser")
		}
	})
}

func TestIndexDuplicateAmongQueuedCalls(t *testing.T) {
	onBothChecks(t, func(t *testing.T, d *directory) {
		d.start(1)
		d.put("owner", profile{Email: "used"})
		d.put("u", profile{Email: "own own"})
		p, results := d.App(0), make([]string, 3)
		var callers sync.WaitGroup
		for i, change := range []profile{{Points: 1}, {Email: "free used", Points: 500}, {Points: 2}} {
			callers.Go(func() {
				points, err := p.edit(t.Context(), p.Client, "u", change)
				results[i] = fmt.Sprint(points, errors.Is(err, entity.ErrDuplicate))
			})
			synctest.Wait()
		}
		callers.Wait()
		equal(t, fmt.Sprint(results), "[1 false 0 true 3 false]")
		equal(t, p.signUp.SendDurable(t.Context(), p.Client, "u", profile{Email: "used"}), nil)
		_, err := p.signUp.CallDurable(t.Context(), p.Client, "u", profile{Email: "used"})
		equal(t, errors.Is(err, entity.ErrDuplicate), true)
		time.Sleep(time.Second)
		dead := ok(deliver.DeadLetters(t.Context(), d.Node(0), 0, 10))
		equal(t, len(dead) == 1 && dead[0].Attempts == 1, true)
		equal(t, d.email(), "u owner")
		equal(t, d.effects.Load(), 0)
	})
}

func TestIndexKeyIsTakenOnceThroughAnOutage(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.LoseAnswer, storetest.LoseRequest, storetest.Delay} {
		onDirectories(t, func(t *testing.T, d *directory) {
			d.rebalanceEvery = -1 // a move during the outage would leave the outcome of a call without a key unknown
			d.start(2)
			equal(t, d.email(), "")
			d.db.commits.Set(fault)
			time.AfterFunc(5*time.Second, func() { d.db.commits.Set(storetest.None) })
			equal(t, ok(d.App(0).signUp(t.Context(), d.App(0).Client, "u", profile{Email: "a", Points: 100})), 100)
			d.put("u", profile{Email: "b"})
			d.db.commits.Deliver(t.Context())
			time.Sleep(time.Second)
			equal(t, d.email("a")+","+d.email("b"), ",u=1")
			equal(t, d.effects.Load(), 3)
		})
	}
}

func TestIndexCostsNothingUnlessItChanges(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(3)
		d.put("u", profile{Team: "a", Email: "a"})
		equal(t, d.email()+d.team(prefix()), "uu")
		before := d.db.entries.Load() + d.db.lookups.Load()
		for i := range 3 {
			d.restart(i)
			d.put("u", profile{Points: 1})
			equal(t, d.email(), "u")
		}
		equal(t, d.db.entries.Load()+d.db.lookups.Load(), before)
	})
}

// A saltedCodec never encodes a value in the same way twice, as a cipher with a nonce.
type saltedCodec struct{}

func (saltedCodec) Name() string { return "salted" }

func (saltedCodec) Append(dst []byte, v any) ([]byte, error) {
	return wire.JSON.Append(append(dst, rand.Text()[:16]...), v)
}

func (saltedCodec) Decode(data []byte, into any) error { return wire.JSON.Decode(data[16:], into) }

func TestIndexWithARandomCodecIsWrittenOnlyWithItsEntity(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.options = []entity.Option{entity.Codec(saltedCodec{})}
		d.start(1)
		equal(t, d.email()+d.team(prefix()), "")
		for _, change := range []profile{{Team: "a"}, {Points: 1}, {}, {Points: 100}} {
			d.put("u", change)
		}
		equal(t, fmt.Sprint(d.team(prefix()), " ", d.db.entries.Load()), "u=1 3")
	})
}

func TestIndexFunctionFailsOnlyItsCall(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(1)
		d.put("u", profile{Team: "a"})
		equal(t, fmt.Sprint(d.edit("u", profile{Team: "panic"})), `index "team" of profile: its function panicked: no such team`)
		many := ""
		for i := range 100 {
			many += fmt.Sprint(i, " ")
		}
		for _, email := range []string{many + "x", strings.Repeat("x", 510)} {
			equal(t, errors.Is(d.edit("u", profile{Email: email, Points: 100}), persist.ErrTooLarge), true)
		}
		d.put("u", profile{Email: many})
		d.put("u", profile{Email: strings.Repeat("x", 509)})
		equal(t, d.team(prefix("a"))+d.email(), "uu")
		equal(t, d.activations.Load(), 1)
	})
}

func TestIndexDeclarationsAreChecked(t *testing.T) {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	none := func(*int) ([]entity.IndexKey, int) { return nil, 0 }
	memory, stored := entity.InMemory[int]("memory"), entity.Stored[int]("stored")
	x := entity.NewIndex(memory, "x", none)
	_, err := memory.In(sandbox)
	equal(t, errors.Is(err, entity.ErrNotDurable), true)
	for _, name := range []string{"twice", "twice", "a b"} {
		entity.NewIndex(stored, name, none)
	}
	entity.NewIndex(stored, "channel", func(*int) ([]entity.IndexKey, chan int) { return nil, nil })
	_, err = stored.In(sandbox)
	for _, name := range []string{"twice", "a b", "channel"} {
		equal(t, strings.Contains(fmt.Sprint(err), fmt.Sprintf("index %q", name)), true)
	}
	_, err = idsIn(t.Context(), x, nil, prefix())
	equal(t, errors.Is(err, entity.ErrNotJoined), true)
}

func TestIndexesWithTheSameKeysAreIndependent(t *testing.T) {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	typ := entity.Stored[[2]int]("link")
	set := entity.Method(typ, "set", func(s *[2]int, _ entity.Ctx, to [2]int) (int, error) { *s = to; return 0, nil })
	entity.NewIndex(typ, "left", func(s *[2]int) ([]entity.IndexKey, int) { return []entity.IndexKey{{s[0]}}, 0 })
	entity.NewIndex(typ, "right", func(s *[2]int) ([]entity.IndexKey, int) { return []entity.IndexKey{{s[1]}}, 0 }).Unique()
	entity.NewIndex(typ, "sum", func(s *[2]int) ([]entity.IndexKey, int) { return []entity.IndexKey{{s[0] + s[1]}}, 0 }).Unique()
	links, got := ok(typ.In(sandbox)), ""
	for i, link := range [][2]int{{1, 1}, {1, 2}, {5, 2}, {0, 3}} {
		_, err := set(t.Context(), links, fmt.Sprint(i), link)
		got += strings.TrimPrefix(fmt.Sprint(err), "entity: duplicate key in index ")
	}
	for id := range links.IDs(t.Context(), "") {
		got += id
	}
	equal(t, got, `<nil><nil>"right""sum"01`)
}

func TestIndexValueIsPartOfTheSchema(t *testing.T) {
	old, changed, renamed := entity.Stored[int]("t"), entity.Stored[int]("t"), entity.Stored[int]("t")
	longer := func(*int) (_ []entity.IndexKey, v struct{ A, B int }) { return nil, v }
	entity.NewIndex(old, "x", func(*int) (_ []entity.IndexKey, v struct{ A int }) { return nil, v })
	entity.NewIndex(changed, "x", longer)
	entity.NewIndex(renamed, "x2", longer)
	for typ, breaks := range map[*entity.Type[int]]int{old: 0, changed: 1, renamed: 0} {
		equal(t, len(ok(typ.Declaration()).Summary().Breaks(ok(old.Declaration()).Summary())), breaks)
	}
}

func TestIndexesUnderRandomOperations(t *testing.T) {
	seeds := uint64(4)
	if tier.Short() {
		seeds = 1
	}
	for seed := range seeds {
		bubble(t, seed, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Minute) }) // lets commits end
			memory := store.NewMemory()
			indextest.Run(t, &indexStore{Memory: memory, commits: storetest.NewFaulty(memory)}, seed)
		})
	}
}

func TestIndexBesideBadRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // lets commits end
		memory := store.NewMemory()
		indextest.RunWithBadRecords(t, &indexStore{Memory: memory, commits: storetest.NewFaulty(memory)}, tier.Size(100, 10_000))
	})
}
