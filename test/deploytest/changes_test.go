//go:build full || acceptance

package deploytest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// A way to make a change deploys its releases in order, rolls the last one back, and deploys that again.
type way struct {
	releases []release
	finding  string // what the check must say before the first harm
	symptom  string // how that harm shows without any check: in the error of Join or of a call, or in /why
	waits    bool   // the finding is about work that only waits until its release is back
	unseen   string // the guide's words for harm that no check can see
}

func harmless(releases ...release) way { return way{releases: releases} }

func named(finding, symptom string, releases ...release) way {
	return way{releases: releases, finding: finding, symptom: symptom}
}

func waiting(typ string, releases ...release) way {
	return way{releases: releases, finding: typ + ": .*\n.*does not join this type", waits: true}
}

func unseen(words string, releases ...release) way { return way{releases: releases, unseen: words} }

type (
	one     struct{ N int }
	two     struct{ N, Extra int }
	keeping struct {
		wire.Unknown
		N int
	}
	renamed struct{ Count int }
	tagged  struct {
		Count int `cbor:"N"`
	}
	tally struct{ N string }
)

// changes has, for each row of the guide's table, the recipe and then the change in a single release.
func changes() map[string][]way {
	raiseOne := func(s *one) counters { return counters{"n": raised(&s.N)} }
	raiseTally := func(s *tally) counters { s.N += "|"; return counters{"n": len(s.N)} }
	plain := stored(raiseOne)
	keeps := stored(func(s *keeping) counters { return counters{"n": raised(&s.N)} })
	sets := stored(func(s *two) counters { return counters{"n": raised(&s.N), "extra": raised(&s.Extra)} })
	clears := stored(func(s *two) counters { s.Extra = 0; return counters{"n": raised(&s.N)} })
	up, down := func(s one) tally { return tally{strings.Repeat("|", s.N)} }, func(s tally) one { return one{len(s.N)} }
	v2 := stored(raiseTally, entity.StateName("state.v2"), entity.Upcast("state", up))

	paid, paid2, snapshots := entity.Event[int]("paid"), entity.Event[string]("paid.v2"), entity.SnapshotEvery(2)
	events := func(event any, o ...entity.Option) release {
		return sourced(func(s *one, _ any) { s.N++ }, event, func(s *one) int { return s.N }, o...)
	}
	derives := func(o ...entity.Option) release {
		return sourced(func(s *two, _ any) { s.N++; s.Extra++ }, 1, func(s *two) int { return s.Extra }, append(o, paid, snapshots)...)
	}
	newEvents := events("1", paid2, entity.Upcast("paid", func(int) string { return "1" }))
	addsBoth := func(event two) release {
		return sourced(func(s *int, e any) { *s += e.(two).N + e.(two).Extra }, event, func(s *int) int { return *s }, entity.Event[two]("paid"))
	}
	addsCount := sourced(func(s *int, e any) { *s += e.(renamed).Count }, renamed{1}, func(s *int) int { return *s }, entity.Event[renamed]("paid"))
	addsOne := sourced(func(s *int, e any) { *s += e.(one).N }, one{1}, func(s *int) int { return *s }, entity.Event[one]("paid"))

	a, b, both := map[string]string{"a": "x"}, map[string]string{"a": "y"}, map[string]string{"a": "x", "b": "y"}
	const never = 99
	const refusedJoin, refusedSave = "join .* does not fit", "the save would erase"
	removesExtra := stored(raiseOne, entity.Removed("Extra"))
	keepsExtra := stored(func(s *keeping) counters { return counters{"n": raised(&s.N)} }, entity.Removed("Extra"))
	first := running(charging(never, workflow.Version(1)))
	return map[string][]way{
		"Add a field to a stored state": {harmless(keeps, sets), named(`lose .*one\.Extra`, refusedSave, plain, sets)},
		"Add a field to an event-sourced state": {
			harmless(events(1, paid, snapshots), derives(entity.StateName("state.v2"))),
			named(`snapshot differs .* two\.Extra`, refusedJoin, events(1, paid, snapshots), derives()),
			named(`snapshot is unreadable.*one\.Extra`, refusedJoin, derives(entity.KeepEvents(1)), events(1, paid, snapshots, entity.KeepEvents(1))),
		},
		"Add a field to an event, argument or result": {
			harmless(addsOne, addsBoth(two{N: 1}), addsBoth(two{Extra: 1})),
			named(`unknown fields.*one\.Extra`, "the new events would ignore", addsOne, addsBoth(two{Extra: 1})),
		},
		"Remove a field": {
			harmless(sets, clears, removesExtra), harmless(sets, clears, keepsExtra), harmless(sets, keepsExtra),
			named(`lose .*one\.Extra`, refusedJoin, sets, plain), named("field Extra is gone", refusedJoin, sets, keeps),
		},
		"Rename a field, or change its tags": {
			harmless(plain, stored(func(s *tagged) counters { return counters{"n": raised(&s.Count)} })),
			named(`lose .*renamed\.N`, refusedJoin, plain, stored(func(s *renamed) counters { return counters{"n": raised(&s.Count)} })),
			named(`unknown fields.*renamed\.N`, refusedJoin, addsOne, addsCount),
			named("field Count is gone", refusedJoin, stored(func(s *renamed) counters { return counters{"n": raised(&s.Count)} }), keeps),
		},
		"Change a field's type or meaning": {
			harmless(plain, stored(raiseOne, entity.Upcast("state.v2", down)), v2),
			named(`not load: unknown state format "state.v2"`, "unknown state format", plain, v2),
			named("not load: .*string", "cannot unmarshal", plain, stored(raiseTally)),
			unseen("a field's new meaning", plain, stored(func(s *one) counters { s.N += 100; return counters{"n": s.N / 100} })),
		},
		"Add an event, or change one": {
			harmless(events(1, paid), events(1, paid, entity.Upcast("paid.v2", func(string) int { return 1 })), newEvents),
			named(`not load: unknown event "paid.v2"`, "unknown event", events(1, paid), newEvents),
		},
		"Change a workflow's steps": {
			harmless(first, running(charging(2, workflow.Version(2), workflow.StartVersion(1))), running(charging(2, workflow.Version(2)))),
			named("open runs.*\n.*version", "version", first, running(charging(2, workflow.Version(2)))),
			named("open runs.*\n.*authorize", "(?i)stalled", first, running(charging(0, workflow.Version(1)))),
		},
		"Add a type, a task, a workflow or a projection": {
			harmless(nothing, plain), harmless(projected(nil), projected(new(atomic.Int64))),
			waiting("item", nothing, mailing(true, "m")), waiting("workflow.charge", nothing, first), waiting("task.mail", nothing, tasking()),
		},
		"Add an index": {harmless(indexed("", nil), indexed("", a), indexed("a", a)), harmless(indexed("", nil), indexed("a", a))},
		"Change an index's function": {
			harmless(indexed("a", a), indexed("a", both), indexed("b", both)),
			unseen("an index's changed function", indexed("a", a), indexed("a", b)),
		},
		"Add a method": {
			harmless(mailing(false, "old"), mailing(false, "new"), mailing(true, "new")),
			named("messages.*\n.*new", "in /why.*new", mailing(false, "old"), mailing(true, "new")),
		},
		"Rename a method": {
			harmless(mailing(true, "old"), mailing(true, "old", "new"), mailing(true, "new", "old")),
			named("messages.*\n.*old", "in /why.*old", mailing(true, "old"), mailing(true, "new")),
		},
		"Remove a method": {
			harmless(mailing(true, "old"), mailing(false, "old"), mailing(false, "other")),
			named("messages.*\n.*old", "in /why.*old", mailing(true, "old"), mailing(false, "other")),
		},
		"Split a type": {harmless(plain, split(true)), named(`lose .*one\.Moved`, refusedSave, plain, split(false))},
		"Remove a type or a projection": {
			harmless(mailing(true, "m"), mailing(false, "m"), nothing), harmless(projected(new(atomic.Int64)), projected(nil)),
			waiting("item", mailing(true, "m"), nothing),
		},
	}
}

func TestEachChangeOfTheGuideIsDeployedAndRolledBack(t *testing.T) {
	guide, all := string(must(os.ReadFile("../../docs/guides/changing-your-code.md"))), changes()
	guide += string(must(os.ReadFile("../../docs/reference/checking-a-build.md")))
	rows := regexp.MustCompile(`(?m)^\| ([^|]+) \| (?:1|2|1 or 2) \|`).FindAllStringSubmatch(guide, -1)
	if len(rows) != len(all) {
		t.Errorf("the guide has %d changes, and the test %d", len(rows), len(all))
	}
	for _, row := range rows {
		if len(all[row[1]]) < 2 {
			t.Errorf("%q needs a case with its recipe, and one without", row[1])
		}
		for i, w := range all[row[1]] {
			t.Run(fmt.Sprint(row[1], "/", i), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					finding, harm := deployAll(t, w.releases)
					if (finding != nil) != (w.finding != "") || !regexp.MustCompile(w.finding).MatchString(fmt.Sprint(finding)) {
						t.Errorf("want the finding %q, got: %v", w.finding, finding)
					}
					if isHarmful := w.finding+w.unseen != "" && !w.waits; (harm != nil) != isHarmful {
						t.Errorf("want harm: %v, got: %v", isHarmful, harm)
					}
					if errors.Is(harm, errWrong) != (w.unseen != "") || !regexp.MustCompile("(?s)"+w.symptom).MatchString(fmt.Sprint(harm)) {
						t.Errorf("want the symptom %q, and a wrong value only if that is inherent; got: %v", w.symptom, harm)
					}
					if !strings.Contains(guide, w.unseen) {
						t.Errorf("the guide does not say that the check misses %s", w.unseen)
					}
				})
			})
		}
	}
}

// deployAll checks each release while its predecessor runs, and deploys it whatever the result. It
// stops at the first harm, so the first finding precedes that.
func deployAll(t *testing.T, releases []release) (finding, harm error) {
	releases = slices.Concat(releases, releases[len(releases)-2:])
	db, h := store.NewMemory(), &history{t.Context(), map[string]int{}}
	for i := 0; i < len(releases) && harm == nil; i++ {
		join := func(n *troupe.Node) (func(*history) error, error) { return releases[i](n), nil }
		cluster := troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store = db })
		time.Sleep(time.Minute)
		if harm = cluster.App(0)(h); harm != nil {
			harm = fmt.Errorf("%w; in /why: %v", harm, extension.Open(manage.Options{}).Waits(cluster.Node(0)))
		}
		time.Sleep(10 * time.Second)
		if finding == nil && harm == nil {
			if err := checkRelease(t, cluster.Node(0), releases[i]); err != nil {
				t.Errorf("the running release %d has a finding: %v", i, err)
			}
			finding = checkRelease(t, cluster.Node(0), releases[min(i+1, len(releases)-1)])
		}
		must(0, cluster.Leave(0))
		time.Sleep(day)
	}
	return finding, harm
}

func checkRelease(t *testing.T, running *troupe.Node, r release) error {
	c := app.Config{Node: troupe.Config{Name: running.Name(), Store: running.Store(), Log: slog.New(slog.DiscardHandler)}}
	report, err := app.Check(t.Context(), c, func(_ context.Context, n *app.Node) (http.Handler, error) {
		r(n.Node)
		return nil, nil
	})
	if report == nil {
		t.Fatal(err)
	}
	return err
}
