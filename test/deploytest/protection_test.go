//go:build full || acceptance

package deploytest_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/wire"
)

// A hosted type has a node of its own. Its method runs the function that a test has passed to do.
type hosted[S any] struct {
	*site
	node   *troupe.Node
	client *entity.Client[S]
	run    entity.Op[S, entity.None, int]
	view   entity.ViewOp[S, entity.None, S]
	f      func(*S, entity.Ctx)
}

func tryToHost[S any](s *site, typ *entity.Type[S]) (h *hosted[S], err error) {
	h = &hosted[S]{site: s, node: s.node()}
	h.run = entity.Transaction(typ, "run", func(state *S, c entity.Ctx, _ entity.None) (int, error) {
		h.f(state, c)
		return 0, nil
	})
	h.view = entity.View(typ, "view", func(state *S, _ entity.None) (S, error) { return *state, nil })
	h.client, err = typ.Join(h.node)
	time.Sleep(time.Minute)
	if err != nil {
		h.stop()
	}
	return h, err
}

func host[S any](s *site, typ *entity.Type[S]) *hosted[S] { return must(tryToHost(s, typ)) }

func (h *hosted[S]) stop() { must(0, h.node.Leave(h.Context())) }

func (h *hosted[S]) do(id string, f func(*S, entity.Ctx)) error {
	h.f = f
	_, err := h.run(h.Context(), h.client, id, entity.None{})
	return err
}

func (h *hosted[S]) set(id string, state S) error {
	return h.do(id, func(s *S, _ entity.Ctx) { *s = state })
}

func (h *hosted[S]) wantState(id, want string) {
	h.Helper()
	if got, err := h.view(h.Context(), h.client, id, entity.None{}); fmt.Sprint(got) != want || err != nil {
		h.Errorf("%s is %v with the error %v, want %s", id, got, err, want)
	}
}

func (h *hosted[S]) why() (text string) {
	for _, w := range extension.Open(manage.Options{}).Waits(h.node) {
		text += w.Text(time.Now()) + "\n"
	}
	return text
}

var acceptCommand = regexp.MustCompile(`troupe accept (\w+)`)

// accept does what an error's command says, through the management API of a node.
func accept(t *testing.T, n *troupe.Node, refusal any) {
	t.Helper()
	command := acceptCommand.FindStringSubmatch(fmt.Sprint(refusal))
	if command == nil {
		t.Fatalf("want a command in: %v", refusal)
	}
	ops := must(manage.Handler(n, manage.Options{Token: token, OpenReads: true}))
	wantText(t, request(ops, "PUT", "/findings/accepted?id="+command[1], ""), "200", "is accepted")
}

type (
	plainLine struct{ SKU string }
	plainCart struct {
		Lines []plainLine
		Total int
	}
	giftCart struct {
		Lines []newLine
		Total int
	}
)

func cartsOf[S any](options ...entity.Option) *entity.Type[S] {
	return entity.Stored[S]("cart", options...)
}

func addOne(c *plainCart, _ entity.Ctx) { c.Total++ }

// rolledBack stores carts with and without a gift, and returns the release before the one with gifts.
func rolledBack(s *site, options ...entity.Option) *hosted[plainCart] {
	host(s, cartsOf[plainCart](options...)).stop()
	next := host(s, cartsOf[giftCart](options...))
	for id, gift := range map[string]string{"ann": "A", "bob": "B", "eve": "E", "joe": ""} {
		must(0, next.set(id, giftCart{[]newLine{{"lamp", gift}}, 1}))
	}
	next.stop()
	return host(s, cartsOf[plainCart](options...))
}

// A terse codec reports unknown fields without their names.
type terse struct{ wire.Codec }

func (terse) Name() string { return "terse" }

func (c terse) Decode(data []byte, into any) error {
	err := c.Codec.Decode(data, into)
	if errors.Is(err, wire.ErrUnknownFields) {
		return wire.ErrUnknownFields
	}
	return err
}

func TestARollbackErasesNoField(t *testing.T) {
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON, scrambled{wire.CBOR}, scrambled{wire.JSON}, terse{wire.CBOR}} {
		t.Run(codec.Name(), func(t *testing.T) {
			atSite(t, func(s *site) {
				old := rolledBack(s, entity.Codec(codec))
				err := old.do("ann", addOne)
				if !errors.Is(err, entity.ErrTemporary) {
					t.Errorf("the save gives %v, want ErrTemporary", err)
				}
				for _, text := range []any{err, old.why()} {
					wantText(s.T, text, `the field Lines[].Gift of state "state"`, `entity.Removed("Lines[].Gift")`, "troupe accept")
				}
				old.wantState("ann", "{[{lamp}] 1}")
				must(0, old.do("ann", func(*plainCart, entity.Ctx) {}))
				must(0, old.do("bob", func(_ *plainCart, c entity.Ctx) { c.Delete() }))
				must(0, old.do("bob", addOne))
				if codec.Name() != "terse" { // that codec cannot tell that the value is zero
					must(0, old.do("joe", addOne))
				}
				old.stop()
				host(s, cartsOf[giftCart](entity.Codec(codec))).wantState("ann", "{[{lamp A}] 1}")
			})
		})
	}
}

func TestARefusedSaveIsRepeatedAfterItsRemedy(t *testing.T) {
	atSite(t, func(s *site) {
		old := rolledBack(s)
		keyed := entity.WithKey(s.Context(), "once")
		old.f = addOne
		_, refusal := old.run(keyed, old.client, "ann", entity.None{})
		must(0, old.run.SendDurable(s.Context(), old.client, "bob", entity.None{}))
		time.Sleep(3 * time.Hour)

		accept(s.T, s.node(), refusal) // through another node
		must(old.run(keyed, old.client, "ann", entity.None{}))
		time.Sleep(time.Hour)
		old.wantState("ann", "{[{lamp}] 2}")
		old.wantState("bob", "{[{lamp}] 2}")
		if why := old.why(); strings.Contains(why, "troupe accept") {
			t.Errorf("/why still has: %s", why)
		}
	})
}

func TestAnAcceptanceLastsUntilTheFieldIsDeployedAgain(t *testing.T) {
	atSite(t, func(s *site) {
		old := rolledBack(s)
		accept(s.T, old.node, old.do("ann", addOne))
		old.stop()
		old = host(s, cartsOf[plainCart]())
		must(0, old.do("ann", addOne))
		old.stop()
		wantText(s.T, rolledBack(s).do("ann", addOne), "would erase")
	})
}

func TestANodeLearnsOfACanaryThatStartsAfterIt(t *testing.T) {
	atSite(t, func(s *site) {
		old, canary := host(s, cartsOf[plainCart]()), host(s, cartsOf[giftCart]())
		canary.f, old.f = func(c *giftCart, _ entity.Ctx) { c.Lines = []newLine{{"lamp", "A"}} }, addOne
		for i := range 20 {
			must(canary.run(s.Context(), canary.client, fmt.Sprint(i), entity.None{}))
		}
		canary.stop()
		s.db.fails.Store(true)
		var unread, refused int
		for i := range 20 {
			if strings.Contains(fmt.Sprint(old.do(fmt.Sprint(i), addOne)), "cannot be read") {
				unread++
			}
		}
		s.db.fails.Store(false)
		before := s.db.requests.Load()
		for i := range 20 {
			if strings.Contains(fmt.Sprint(old.do(fmt.Sprint(i), addOne)), "would erase") {
				refused++
			}
		}
		if reads := s.db.requests.Load() - before; refused == 0 || unread != refused || reads > 4 {
			t.Errorf("%d saves have failed without the records and %d with them, after %d reads; want equal numbers above 0, and one read of two lists and two builds", unread, refused, reads)
		}
	})
}

func TestAFieldThatNoRecordDeclaresIsErased(t *testing.T) {
	atSite(t, func(s *site) {
		unrecorded := host(s, cartsOf[giftCart]())
		must(0, unrecorded.set("ann", giftCart{[]newLine{{"lamp", "A"}}, 1}))
		unrecorded.stop()
		s.forgetBuilds()
		must(0, host(s, cartsOf[plainCart]()).do("ann", addOne))
	})
}

func TestAFieldIsRemovedByItsPath(t *testing.T) {
	type later struct {
		Lines       []plainLine
		Total, More int
	}
	atSite(t, func(s *site) {
		first := host(s, cartsOf[giftCart]())
		must(0, first.set("ann", giftCart{[]newLine{{"lamp", "A"}}, 1}))
		must(0, first.set("bob", giftCart{[]newLine{{"lamp", "B"}}, 1}))
		first.stop()
		_, err := tryToHost(s, cartsOf[plainCart](entity.Removed("Gift")))
		wantText(s.T, err, "field Lines[].Gift is gone", `cbor:"Gift"`, `entity.Removed("Lines[].Gift")`)

		second := host(s, cartsOf[plainCart](entity.Removed("Lines[].Gift")))
		must(0, second.do("ann", addOne))
		if why := second.why(); strings.Contains(why, "Gift") {
			t.Errorf("/why has: %s", why)
		}
		second.stop()
		must(0, host(s, cartsOf[later]()).set("bob", later{More: 1})) // the records keep the removal
	})
}

func TestARepairErasesNoField(t *testing.T) {
	atSite(t, func(s *site) {
		ops := must(manage.Handler(rolledBack(s).node, manage.Options{Token: token, AllowRepairs: true, OpenReads: true}))
		wantText(s.T, request(ops, "PUT", "/entity/state?type=cart&id=ann", `{"base":{"Total":1},"state":{"Total":5}}`), "would erase")
		wantText(s.T, request(ops, "PUT", "/findings/accepted?id=Gift", ""), "400", "8 hexadecimal digits")
	})
}

func TestJoinComparesWithTheBuildThatWasRolledBack(t *testing.T) {
	type renamedLine struct{ SKU, Present string }
	type renamedCart struct {
		Lines []renamedLine
		Total int
	}
	atSite(t, func(s *site) {
		old := rolledBack(s)
		_, refusal := tryToHost(s, cartsOf[renamedCart]())
		wantText(s.T, refusal, "field Lines[].Gift is gone")
		accept(s.T, old.node, refusal)
		host(s, cartsOf[renamedCart]())
	})
}

func TestJoinAdmitsHealthyNodes(t *testing.T) {
	type total struct{ Total int }
	atSite(t, func(s *site) {
		host(s, cartsOf[struct{ Draft int }]()).stop() // it stores no entity
		running := host(s, cartsOf[giftCart]())
		must(0, running.set("ann", giftCart{Total: 1}))
		running.stop()
		s.start(hostedBy("carts", holding("cart", giftCart{Total: 1})), "carts")
		must(cartsOf[total]().Join(s.node("web"), entity.Sharding{Role: "carts"}))
		_, err := cartsOf[total]().Join(s.node("carts"), entity.Sharding{Role: "carts"})
		wantText(s.T, err, "field Lines is gone")
		_, err = entity.InMemory[giftCart]("cart").Join(s.node())
		wantText(s.T, err, "was stored and is now in memory")

		s.db.fails.Store(true)
		_, err = cartsOf[total]().Join(s.node("carts"), entity.Sharding{Role: "carts"})
		wantText(s.T, err, "the disk has failed")
		s.wantWarnings("are not recorded") // by the caller above
		must(cartsOf[total]().Join(s.node("web"), entity.Sharding{Role: "carts"}))
		must(entity.InMemory[total]("lobby").Join(s.node()))
		s.wantWarnings("without a comparison", "without a comparison")
	})
}

func metersOf[S, E any](apply func(*S, E), options ...entity.Option) *entity.Type[S] {
	options = append(options, entity.Event[E]("charged"), entity.SnapshotEvery(4))
	return entity.EventSourced("meter", func(s *S, e any) { apply(s, e.(E)) }, options...)
}

func emit[S any](h *hosted[S], event any, times int) {
	for range times {
		must(0, h.do("a", func(_ *S, c entity.Ctx) { c.Emit(event) }))
	}
}

func TestAnEventSourcedStateDeclaresANewField(t *testing.T) {
	counts := func(s *two, e one) { s.N, s.Extra = s.N+e.N, s.Extra+1 }
	for want, option := range map[string]entity.Option{"{6 6}": entity.StateName("state.v2"), "{6 2}": entity.StartsAtZero("Extra")} {
		atSite(t, func(s *site) {
			first := host(s, metersOf(func(s *one, e one) { s.N += e.N }))
			emit(first, one{1}, 6)
			first.stop()
			_, err := tryToHost(s, metersOf(counts))
			wantText(s.T, err, "field Extra is new", "entity.StateName", `entity.StartsAtZero("Extra")`)
			host(s, metersOf(counts, option)).wantState("a", want)
		})
	}
}

// afterRolledBackEvent stores an event with the field Extra, and returns the release before that field.
func afterRolledBackEvent(s *site, options ...entity.Option) *hosted[one] {
	adds := func(s *one, e one) { s.N += e.N }
	host(s, metersOf(adds, options...)).stop()
	next := host(s, metersOf(func(s *one, e two) { s.N += e.N + e.Extra }, options...))
	emit(next, two{1, 100}, 1)
	must(0, next.do("unset", func(_ *one, c entity.Ctx) { c.Emit(two{N: 1}) }))
	next.stop()
	return host(s, metersOf(adds, options...))
}

// payOut emits an event that depends on the whole state.
func payOut(s *one, c entity.Ctx) { c.Emit(one{-s.N}) }

func TestOlderCodeEmitsNoEventFromAStateThatLacksAnEventsField(t *testing.T) {
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON, scrambled{wire.CBOR}} {
		t.Run(codec.Name(), func(t *testing.T) {
			atSite(t, func(s *site) {
				old := afterRolledBackEvent(s, entity.Codec(codec))
				err := old.do("a", payOut)
				if !errors.Is(err, entity.ErrTemporary) {
					t.Errorf("the method gives %v, want ErrTemporary", err)
				}
				for _, text := range []any{err, old.why()} {
					wantText(s.T, text, `the field Extra of event "charged"`, `entity.Removed("charged:Extra")`, "troupe accept")
				}
				must(0, old.do("a", func(*one, entity.Ctx) {}))
				must(0, old.do("unset", payOut))
				old.wantState("a", "{1}")
				old.stop()
				host(s, metersOf(func(s *one, e two) { s.N += e.N + e.Extra }, entity.Codec(codec))).wantState("a", "{101}")
			})
		})
	}
}

func TestARefusedEventIsEmittedAfterItsRemedy(t *testing.T) {
	for name, remedy := range map[string]func(*hosted[one], error){
		"acceptance": func(old *hosted[one], refusal error) { accept(old.T, old.node, refusal) },
		"deletion":   func(old *hosted[one], _ error) { must(0, old.do("a", func(_ *one, c entity.Ctx) { c.Delete() })) },
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				old := afterRolledBackEvent(s)
				refusal := old.do("a", payOut)
				wantText(s.T, refusal, "Extra")
				remedy(old, refusal)
				time.Sleep(builds.AcceptedWithin)
				must(0, old.do("a", payOut))
				old.wantState("a", "{0}")
			})
		})
	}
}

func TestAnUpcastThatLeavesOutAnEventsFieldRefusesNoEvent(t *testing.T) {
	type paid struct{ N int }
	atSite(t, func(s *site) {
		first := host(s, metersOf(func(s *one, e two) { s.N += e.N }))
		emit(first, two{1, 100}, 1)
		first.stop()
		upcast := entity.Upcast("charged", func(old one) paid { return paid(old) })
		next := host(s, entity.EventSourced("meter", func(s *one, e any) { s.N += e.(paid).N }, entity.Event[paid]("paid"), upcast))
		emit(next, paid{1}, 1)
		next.wantState("a", "{2}")
	})
}

func TestAnEventsFieldThatWasDroppedBeforeTheLedgerRefusesNoEvent(t *testing.T) {
	atSite(t, func(s *site) {
		adds := func(s *one, e one) { s.N += e.N }
		first := host(s, metersOf(func(s *one, e two) { s.N += e.N }))
		emit(first, two{1, 100}, 1)
		first.stop()
		accepting := s.node()
		_, refusal := metersOf(adds).Join(accepting)
		builds.Of(accepting).Accept(acceptCommand.FindStringSubmatch(refusal.Error())[1:]) // as an old release that refused nothing
		must(metersOf(adds).Join(accepting))
		time.Sleep(time.Minute)
		must(0, accepting.Leave(s.Context()))
		s.replaceLedgers(nil)
		upgraded := host(s, metersOf(adds))
		emit(upgraded, one{1}, 1)
		upgraded.wantState("a", "{2}")
	})
}

func TestOlderCodeStoresNoSnapshotWithoutAnEventsField(t *testing.T) {
	for _, keep := range []entity.Option{entity.KeepEvents(0), entity.KeepEvents(1)} {
		atSite(t, func(s *site) {
			applied := 0
			older := func(o ...entity.Option) *entity.Type[one] {
				return metersOf(func(s *one, e keeping) { s.N, applied = s.N+e.N, applied+1 }, append(o, keep)...)
			}
			newer := func() *entity.Type[one] { return metersOf(func(s *one, e two) { s.N += e.N + e.Extra }, keep) }
			host(s, older()).stop()
			next := host(s, newer())
			emit(next, two{1, 100}, 1)
			next.stop()

			old := host(s, older())
			emit(old, keeping{N: 1}, 9)
			wantText(s.T, old.why(), `the field Extra of event "charged"`, "no snapshot", `entity.Removed("charged:Extra")`)
			old.stop()
			next = host(s, newer())
			next.wantState("a", "{110}")
			emit(next, two{1, 100}, 1)
			next.stop()

			old = host(s, older(entity.Removed("charged:Extra")))
			emit(old, keeping{N: 1}, 8)
			old.stop()
			applied = 0
			must(0, host(s, older()).do("a", func(*one, entity.Ctx) {}))
			if applied >= 4 {
				t.Errorf("%d events were replayed after the field's removal, want fewer than 4", applied)
			}
		})
	}
}

func TestAFieldIsRemovedFromAStateWhoseEventsAreDeleted(t *testing.T) {
	atSite(t, func(s *site) {
		first := host(s, metersOf(func(s *two, e one) { s.N, s.Extra = s.N+e.N, 1 }, entity.KeepEvents(1)))
		emit(first, one{1}, 6)
		first.stop()
		adds := func(s *one, e one) { s.N += e.N }
		_, err := tryToHost(s, metersOf(adds, entity.KeepEvents(1)))
		wantText(s.T, err, "field Extra is gone", `entity.Removed("Extra")`)
		if strings.Contains(err.Error(), "accept") {
			t.Errorf("the refusal offers an acceptance, after which the entity would not load: %v", err)
		}
		accept(s.T, s.node(), "troupe accept "+builds.KeyID("meter", structure.Key{Role: structure.State, Name: "state", Path: ".Extra"}))
		_, err = tryToHost(s, metersOf(adds, entity.KeepEvents(1)))
		wantText(s.T, err, "field Extra is gone")
		host(s, metersOf(adds, entity.KeepEvents(1), entity.Removed("Extra"))).wantState("a", "{6}")
	})
}

func TestAFieldOfARecursiveStateIsProtectedAtAnyDepth(t *testing.T) {
	type oldTree struct {
		N    int
		Kids []oldTree
	}
	type newTree struct {
		N, Extra int
		Kids     []newTree
	}
	codec := entity.Codec(scrambled{wire.CBOR})
	atSite(t, func(s *site) {
		host(s, cartsOf[oldTree](codec)).stop()
		next := host(s, cartsOf[newTree](codec))
		must(0, next.set("ann", newTree{Kids: []newTree{{Kids: []newTree{{Extra: 1}}}}}))
		next.stop()
		wantText(s.T, host(s, cartsOf[oldTree](codec)).set("ann", oldTree{N: 1}), `entity.Removed("Extra")`)
	})
}

func TestATransactionErasesNoFieldOfAParticipant(t *testing.T) {
	atSite(t, func(s *site) {
		rolledBack(s).stop()
		carts := cartsOf[plainCart]()
		add := entity.Method(carts, "add", func(cart *plainCart, c entity.Ctx, n int) (int, error) {
			cart.Total += n
			if n == 0 {
				c.Delete()
			}
			return cart.Total, nil
		})
		old := host(s, carts)
		var refusal error
		undone := old.do("joe", func(_ *plainCart, c entity.Ctx) {
			must(add(c, carts.On(c), "bob", 0))
			_, refusal = add(c, carts.On(c), "ann", 1)
			panic("so that the deletion is undone")
		})
		wantText(s.T, refusal, "would erase")
		wantText(s.T, undone, "so that the deletion is undone")
		wantText(s.T, old.do("bob", addOne), "would erase")
	})
}

func TestANewFieldIsRefusedInTheReleaseThatAddsKeepEvents(t *testing.T) {
	atSite(t, func(s *site) {
		first := host(s, metersOf(func(s *one, e one) { s.N += e.N }))
		emit(first, one{1}, 6)
		first.stop()
		counts := func(s *two, e one) { s.N, s.Extra = s.N+e.N, s.Extra+1 }
		_, err := tryToHost(s, metersOf(counts, entity.KeepEvents(100)))
		wantText(s.T, err, "field Extra is new")
		host(s, metersOf(counts, entity.KeepEvents(100), entity.StateName("state.v2"))).wantState("a", "{6 6}")
	})
}

func TestAnEarlierRemovalDoesNotCoverTheRenameOfAnEventsField(t *testing.T) {
	type renamed struct{ N, Tip int }
	atSite(t, func(s *site) {
		first := host(s, metersOf(func(s *two, e two) { s.N, s.Extra = s.N+e.N+e.Extra, e.Extra }))
		emit(first, two{1, 100}, 2)
		first.stop()
		host(s, metersOf(func(s *one, e two) { s.N += e.N + e.Extra }, entity.Removed("Extra"))).stop()

		adds := func(s *one, e renamed) { s.N += e.N + e.Tip }
		_, err := tryToHost(s, metersOf(adds, entity.Removed("Extra")))
		wantText(s.T, err, `event "charged": field Extra is gone`, `entity.Removed("charged:Extra")`)
		host(s, metersOf(adds, entity.Removed("Extra", "charged:Extra")))
	})
}

func TestAStructInPlaceOfAMapErasesNoEntry(t *testing.T) {
	type (
		withMap    struct{ Limits map[string]int }
		limits     struct{ Daily int }
		withStruct struct{ Limits limits }
	)
	atSite(t, func(s *site) {
		first := host(s, cartsOf[withMap]())
		must(0, first.set("ann", withMap{map[string]int{"Daily": 1, "Weekly": 5}}))
		must(0, first.set("bob", withMap{map[string]int{"Daily": 1}}))
		first.stop()
		next := host(s, cartsOf[withStruct]())
		wantText(s.T, next.set("ann", withStruct{limits{2}}), `entity.Removed("Limits.Weekly")`)
		must(0, next.set("bob", withStruct{limits{2}}))
		next.stop()
		must(0, host(s, cartsOf[withStruct](entity.Removed("Limits.Weekly"))).set("ann", withStruct{limits{2}}))
	})
}

// A tier is stored as text, so its zero value does not look empty.
type tier int

func (t tier) MarshalText() ([]byte, error) { return []byte([]string{"none", "gold"}[t]), nil }

func (t *tier) UnmarshalText(text []byte) error {
	if string(text) == "gold" {
		*t = 1
	}
	return nil
}

func TestARollbackJudgesAValueByItsRecordedType(t *testing.T) {
	type inner struct {
		Tier  tier
		Flag  *bool
		Names map[string]int
	}
	type wide struct {
		N      int
		Flag   *bool
		Counts map[string]int
		Text   string
		Bytes  []byte
		Tier   tier
		Array  [3]int
		At     time.Time
		Inner  inner
	}
	unset := map[string]wide{"zero": {N: 1}, "empty": {N: 1, Counts: map[string]int{}, Bytes: []byte{}}}
	set := map[string]wide{
		"Flag": {Flag: new(false)}, "Counts": {Counts: map[string]int{"k": 0}}, "Text": {Text: "0"}, "Bytes": {Bytes: []byte{0}},
		"Tier": {Tier: 1}, "Array": {Array: [3]int{2: 1}}, "Inner": {Inner: inner{Flag: new(false)}},
	}
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON, scrambled{wire.CBOR}, scrambled{wire.JSON}} {
		t.Run(codec.Name(), func(t *testing.T) {
			atSite(t, func(s *site) {
				host(s, cartsOf[one](entity.Codec(codec))).stop()
				next := host(s, cartsOf[wide](entity.Codec(codec)))
				for _, states := range []map[string]wide{unset, set} {
					for id, state := range states {
						must(0, next.set(id, state))
					}
				}
				next.stop()
				old := host(s, cartsOf[one](entity.Codec(codec)))
				for id := range unset {
					must(0, old.set(id, one{2}))
				}
				for field := range set {
					wantText(s.T, old.set(field, one{2}), "would erase the data in the field "+field)
				}
			})
		})
	}
}

func TestOlderCodeStoresNoSnapshotWithoutAnEventsPointerToFalse(t *testing.T) {
	type flagged struct {
		N    int
		Flag *bool
	}
	for flag, isData := range map[*bool]bool{nil: false, new(false): true} {
		atSite(t, func(s *site) {
			adds := func(s *one, e keeping) { s.N += e.N }
			host(s, metersOf(adds)).stop()
			next := host(s, metersOf(func(s *one, e flagged) { s.N += e.N }))
			emit(next, flagged{1, flag}, 1)
			next.stop()
			old := host(s, metersOf(adds))
			emit(old, keeping{N: 1}, 9)
			if why := old.why(); strings.Contains(why, "no snapshot") != isData {
				t.Errorf("with the flag %v, /why has: %s", flag, why)
			}
		})
	}
}

func TestJoinRefusesARenamedFieldInTheOldStructOfAnUpcast(t *testing.T) {
	type renamed struct{ N, Tip int }
	upcasting := func(options ...entity.Option) *entity.Type[renamed] {
		return cartsOf[renamed](append(options, entity.StateName("state.v2"), entity.Removed("view:Extra"))...)
	}
	wrong := entity.Upcast("state", func(old renamed) renamed { return old })
	atSite(t, func(s *site) {
		first := host(s, cartsOf[two]())
		must(0, first.set("ann", two{1, 2}))
		first.stop()
		_, err := tryToHost(s, upcasting(wrong))
		wantText(s.T, err, `the upcast of state "state" lacks the field Extra`, "Tip", `cbor:"Extra"`, `entity.Removed("Extra")`)

		right := host(s, upcasting(entity.Upcast("state", func(old two) renamed { return renamed{old.N, old.Extra} })))
		right.wantState("ann", "{1 2}")
		right.stop()
		_, err = tryToHost(s, upcasting(wrong)) // only the upcast differs from the last build
		wantText(s.T, err, "lacks the field Extra")

		host(s, upcasting(entity.Upcast("state", func(old one) renamed { return renamed{N: old.N} }))).stop()
		host(s, upcasting(wrong, entity.Removed("Extra"))).wantState("ann", "{1 0}")
	})
}

func TestACodecThatWrapsJSONProtectsAFieldWithAnotherCBORTag(t *testing.T) {
	type member struct {
		Tier tier `cbor:"t" json:"tier"`
	}
	type tagged struct {
		N      int
		Member member `cbor:"m" json:"member"`
	}
	codec := entity.Codec(scrambled{wire.JSON})
	atSite(t, func(s *site) {
		host(s, cartsOf[one](codec)).stop()
		next := host(s, cartsOf[tagged](codec))
		must(0, next.set("ann", tagged{1, member{1}}))
		must(0, next.set("bob", tagged{N: 1}))
		next.stop()
		old := host(s, cartsOf[one](codec))
		wantText(s.T, old.set("ann", one{2}), "would erase", `entity.Removed("m")`)
		must(0, old.set("bob", one{2}))
		old.stop()
		must(0, host(s, cartsOf[one](codec, entity.Removed("m"))).set("ann", one{2}))
	})
}
