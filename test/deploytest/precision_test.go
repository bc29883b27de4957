//go:build full || acceptance

package deploytest_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

func onARing(p program) program {
	return func(n *app.Node) (func(context.Context), error) {
		return p(&app.Node{Node: n.Node, Sharding: entity.Sharding{Ring: new(shard.Ring)}})
	}
}

// The guide's command does not repeat the deployment's -placement.
func TestAnUnchangedBuildOnARingIsNoFinding(t *testing.T) {
	atSite(t, func(s *site) {
		p := together(wallets, shardedInMemory)
		s.start(onARing(p))
		report := must(app.Check(s.Context(), s.config(), p.start))
		wantText(s.T, string(report), `{"build":"`+recordsOf(s.T, s.db, "site").Entries[0].ID+`","findings":[]`)
		wantFinding(s.T, s.config(), together(wallets, sharded(1000, shardedInMemory)), "have 300 shards")
	})
}

// A binaryCode is encoded as bytes, which a string cannot read.
type binaryCode struct{ text string }

func (c binaryCode) MarshalBinary() ([]byte, error) { return []byte(c.text), nil }

func (c *binaryCode) UnmarshalBinary(data []byte) error {
	c.text = string(data)
	return nil
}

func TestAStringMayBecomeATypeWithMarshalText(t *testing.T) {
	type coded[C comparable] struct {
		Code   C
		ByCode map[C]int
	}
	plain, text := coded[string]{"a", map[string]int{"a": 1}}, coded[oldCode]{oldCode{"a"}, map[oldCode]int{{"a"}: 1}}
	before, after := together(holding("t", plain), taking(plain, true)), together(holding("t", text), taking(text, true))
	atSite(t, func(s *site) {
		stop := s.start(before)
		if r := wantFinding(s.T, s.config(), after, ""); !r.Compared[0].CanRollBack {
			t.Errorf("the obstacles are %q, want none", r.Compared[0].Obstacles)
		}
		wantFinding(s.T, s.config(), together(holding("t", plain), taking(coded[binaryCode]{}, false)), "misread each other.*Code was string")
		stop()
		s.start(after)
		wantFinding(s.T, s.config(), before, "")
	})
}

// Each of the eight types of a web points to all of them.
type (
	webLinks struct {
		A *webA
		B *webB
		C *webC
		D *webD
		E *webE
		F *webF
		G *webG
		H *webH
	}
	webA struct{ webLinks }
	webB struct{ webLinks }
	webC struct{ webLinks }
	webD struct{ webLinks }
	webE struct{ webLinks }
	webF struct{ webLinks }
	webG struct{ webLinks }
	webH struct{ webLinks }
)

func TestTypesThatPointToEachOtherAreRecordedCheaply(t *testing.T) {
	type before struct {
		Web   webA
		Cents int
	}
	type reordered struct {
		First *webH
		Cents int
		Web   webA
	}
	type renamed struct {
		Web     webA
		Balance int
	}
	codec := entity.Codec(bareJSON{})
	atSite(t, func(s *site) {
		var start, end runtime.MemStats
		runtime.ReadMemStats(&start)
		s.start(holding("web", before{Cents: 1}, codec))
		runtime.ReadMemStats(&end)
		if megabytes := (end.TotalAlloc - start.TotalAlloc) >> 20; megabytes > 40 {
			t.Errorf("the start has allocated %d MB, want at most 40", megabytes)
		}
		s.wantWarnings()
		wantFinding(s.T, s.config(), holding("web", reordered{}, codec), "")
		wantFinding(s.T, s.config(), holding("web", renamed{}, codec), "(?s)field Cents is gone.*Findings: 1")
	})
}

// emitting stores one event of the type "order".
func emitting[E any](event E, options ...entity.Option) program {
	typ := entity.EventSourced("order", func(n *int, _ any) { *n++ }, append(options, entity.Event[E]("shipped"))...)
	ship := entity.Method(typ, "ship", func(_ *int, c entity.Ctx, _ entity.None) (int, error) {
		c.Emit(event)
		return 0, nil
	})
	return func(n *app.Node) (func(context.Context), error) {
		client, err := typ.Join(n.Node)
		return func(ctx context.Context) { must(ship(ctx, client, "a", entity.None{})) }, err
	}
}

func TestFieldsThatDifferInADigitHaveTheirOwnIDs(t *testing.T) {
	type both = struct{ Line1, Line2 string }
	type first = struct{ Line1 string }
	type second = struct{ Line2 string }
	for name, p := range map[string][3]program{
		"event":    {emitting(both{"a", "b"}), emitting(first{}), emitting(second{})},
		"argument": {taking(both{"a", "b"}, true), taking(first{}, true), taking(second{}, true)},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				s.start(p[0])
				c := s.config()
				c.CheckAccept = []string{wantFinding(s.T, c, p[1], "(?s)Line2.*Findings: 1").Findings[0].ID}
				wantFinding(s.T, c, p[1], "")
				wantFinding(s.T, c, p[2], "(?s)Line1.*Findings: 1")
			})
		})
	}
}

func TestAKeptFieldThatIsNoLongerReadIsAFinding(t *testing.T) {
	type hidden struct {
		wire.Unknown
		Cents int `json:"-" cbor:"-"`
	}
	for name, next := range map[string]program{
		"hidden":                   holding("wallet", hidden{}),
		"renamed behind a wrapper": holding("wallet", walletRenamed{}, entity.Codec(adopting{wire.CBOR})),
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				s.start(wallets)
				wantFinding(s.T, s.config(), next, "(?s)field cents is gone.*Findings: 1")
			})
		})
	}
}

func TestANewMethodIsAnObstacleToARollback(t *testing.T) {
	reminding := func(methods ...string) program {
		typ := entity.Stored[int]("lamp")
		var last entity.Op[int, int, int]
		for _, name := range methods {
			last = entity.Method(typ, name, func(*int, entity.Ctx, int) (int, error) { return 0, nil })
		}
		set := entity.Method(typ, "set", func(n *int, c entity.Ctx, _ int) (int, error) {
			last.Remind(c, "timer", deliver.After(day), 0)
			return raised(n), nil
		})
		return func(n *app.Node) (func(context.Context), error) {
			client, err := typ.Join(n.Node)
			return func(ctx context.Context) { must(set(ctx, client, "a", 0)) }, err
		}
	}
	atSite(t, func(s *site) {
		const obstacle = `a message or a reminder for the method "dim"`
		next := reminding("off", "dim")
		stop := s.start(reminding("off"))
		wantText(s.T, wantFinding(s.T, s.config(), next, "").Compared[0].Obstacles, obstacle)
		stop()
		s.start(next)
		wantText(s.T, wantFinding(s.T, s.config(), next, "").Compared[0].Obstacles, obstacle)
	})
}

func TestAnAddedStepIsOneFinding(t *testing.T) {
	paths := []string{"air", "rail", "road", "sea"}
	shipping := func(added ...string) program {
		w := workflow.New("ship", func(w workflow.Ctx, n int) (int, error) {
			for _, name := range append(added, paths[n%len(paths)]) {
				if err := step(w, name, nil); err != nil {
					return 0, err
				}
			}
			return 0, workflow.Sleep(w, "travel", time.Duration(n/len(paths))*day) // the first four runs end
		})
		return func(n *app.Node) (func(context.Context), error) {
			runs, err := w.Join(n.Node)
			return func(ctx context.Context) {
				for i := range 2 * len(paths) {
					must(0, runs.Start(ctx, fmt.Sprint(i), i))
				}
			}, err
		}
	}
	atSite(t, func(s *site) {
		s.start(shipping())
		c := s.config()
		c.CheckAccept = wantFinding(s.T, c, shipping("insure"), "(?s)4 of its open runs.*insure.*Findings: 1").ids()
		wantFinding(s.T, c, shipping("weigh"), "(?s)weigh.*Findings: 1")
	})
}
