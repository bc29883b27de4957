//go:build full || acceptance

package deploytest_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
)

func TestTheChangedTypesOfARefusedBuildDoNotRun(t *testing.T) {
	url := "sqlite:" + filepath.Join(t.TempDir(), "a.db")
	var handled atomic.Int64
	// orders emits its event for each message. A node with another role only stores one.
	orders := func(role string, event any, events ...entity.Option) program {
		typ := entity.EventSourced("order", func(n *int, _ any) { *n++ }, append(events, entity.Event[int]("placed"))...)
		place := entity.Method(typ, "place", func(n *int, c entity.Ctx, _ int) (int, error) {
			handled.Add(1)
			c.Emit(event)
			return *n, nil
		})
		return func(n *app.Node) (func(context.Context), error) {
			client, err := typ.Join(n.Node, entity.Sharding{Role: role})
			return func(ctx context.Context) {
				if role != "" {
					must(0, place.SendDurable(ctx, client, "a", 0))
				} else {
					must(place(ctx, client, "a", 0))
				}
			}, err
		}
	}
	must(0, runOnce(t, "shop", url, together(orders("", 1), wallets)))
	must(0, runOnce(t, "sender", url, orders("absent", 1), "-cluster", "shop"))
	emitsNewEvent := orders("", "gift", entity.Event[string]("wrapped"))
	for range 2 {
		wantText(t, runOnce(t, "shop", url, together(emitsNewEvent, slowly(3*time.Second, renamedWallets))), "field cents is gone")
	}
	if handled.Load() != 1 {
		t.Errorf("the refused build has handled %d messages", handled.Load()-1)
	}
	must(0, runOnce(t, "shop", url, together(orders("", 1), wallets)))
	must(0, runOnce(t, "shop", url, together(emitsNewEvent, wallets))) // its start function calls the changed type
}

// startFunction runs a function between the two calls with which package app surrounds it.
func startFunction(n *troupe.Node, start func() error) error {
	builds.Of(n).Hold()
	return builds.Of(n).Complete(start())
}

func TestAFailedStartRunsNoStoredWorkOfAChangedType(t *testing.T) {
	forEachKind(t, []string{"argument", "task", "input"}, func(t till) {
		t.deploy(tipping).storing(tipped).stop()
		time.Sleep(2 * dueIn)
		n := t.node()
		_ = startFunction(n, func() error {
			must(applications[""][t.kind](n, []string{"Tip"}))
			time.Sleep(15 * time.Second)
			wantText(t.T, waitsOf(n), "its entities start when the start function has returned")
			return errors.New("a later type is refused")
		})
		time.Sleep(time.Second)
		must(0, n.Leave(t.Context()))
		t.deploy(tipping).want(tipped)
	})
}

func TestAStartFunctionMayUseAChangedType(t *testing.T) {
	forEachKind(t, neverIgnored, func(t till) {
		t.deploy(original).stop()
		n := t.node()
		must(0, startFunction(n, func() error {
			k := must(applications["Tip"][t.kind](n, nil))
			must(0, n.WhenUp(t.Context()))
			began := time.Now()
			defer func() {
				if waited := time.Since(began); waited > 5*time.Second {
					t.Errorf("its call has taken %v", waited)
				}
			}()
			return k.put(context.Background(), "a", tipped)
		}))
	})
}

func TestATypeThatIsJoinedAfterTheStartIsProtected(t *testing.T) {
	atSite(t, func(s *site) {
		late := func(fields string) instance {
			n := s.node()
			must(0, startFunction(n, func() error { return nil }))
			k := must(applications[fields]["state"](n, nil))
			time.Sleep(time.Minute)
			return instance{till{s, "state"}, k, n}
		}
		late("").stop()
		late("Tip").storing(tipped).stop()
		old := late("")
		_, err := old.using()
		wantText(t, err, "would erase")
		old.stop()
		late("Tip").want(tipped)
	})
}

// An addition is the message of an entity of package persist.
type addition struct {
	Amounts amounts
	Reply   actor.Reply[amounts]
}

func (m addition) WithReply(r actor.Reply[amounts]) addition {
	m.Reply = r
	return m
}

var additions = wire.MustProtocol[addition](wire.Request("add", addition{}))

func inModel[V any](n *troupe.Node, removed ...string) (application, error) {
	journal, err := persist.Open(n, persist.Model[V]{Name: "till", Removed: removed})
	if err != nil {
		return application{}, err
	}
	tills, err := shard.Join(n, shard.Type[addition]{Name: "till", Shards: 4, Protocol: additions, Start: func(c *actor.Ctx[addition]) (actor.Behavior[addition], error) {
		e, err := persist.Recover(c, journal)
		return func(_ *actor.Ctx[addition], m addition) error {
			return persist.Respond(e, persist.Command{}, m.Reply, func(tx *persist.Tx[V]) (amounts, error) {
				*tx.State = converted[V](plus(converted[amounts](*tx.State), m.Amounts))
				return converted[amounts](*tx.State), nil
			})
		}, err
	}})
	time.Sleep(time.Minute)
	return adding(func(ctx context.Context, id string, a amounts) (amounts, error) {
		return actor.Ask(ctx, tills.Ref(id), addition{Amounts: a})
	}), err
}

func TestAModelOfPackagePersistIsProtected(t *testing.T) {
	atSite(t, func(s *site) {
		deploy := func(join func(*troupe.Node, ...string) (application, error), removed ...string) instance {
			n := s.node()
			return instance{till{site: s}, must(join(n, removed...)), n}
		}
		deploy(inModel[onlyCents]).stop()
		deploy(inModel[withTip]).storing(tipped).stop()
		old := deploy(inModel[onlyCents])
		_, err := old.using()
		wantText(t, err, "would erase", `"Tip" to the model's Removed`)
		old.stop()
		n := s.node()
		_, err = inModel[withFee](n)
		wantText(t, err, "field Tip is gone")
		n.Kill()
		again := deploy(inModel[withTip])
		again.want(tipped)
		again.stop()
		deploy(inModel[withFee], "Tip").want(amounts{Cents: 250})
	})
}

func TestARenamedEventIsRefused(t *testing.T) {
	named := func(name string, options ...entity.Option) *entity.Type[int] {
		return entity.EventSourced("meter", func(n *int, e any) { *n += e.(one).N }, append(options, entity.Event[one](name))...)
	}
	atSite(t, func(s *site) {
		old := host(s, named("charged"))
		emit(old, one{5}, 1)
		old.stop()
		_, err := tryToHost(s, named("billed"))
		wantText(t, err, `event "charged" is gone`, `entity.Removed("charged:")`)
		upcasting := host(s, named("billed", entity.Upcast("charged", func(e one) one { return e })))
		upcasting.wantState("a", "5")
		upcasting.stop()
		_, err = tryToHost(s, named("billed"))
		wantText(t, err, `event "charged" is gone`)
		host(s, named("billed", entity.Removed("charged:")))
	})
}

// paying has a method whose argument and result are an A and an R.
func paying[A, R any](method string, options ...entity.Option) (*entity.Type[int], entity.Op[int, A, R]) {
	typ := entity.Stored[int]("till", options...)
	return typ, entity.Method(typ, method, func(sum *int, _ entity.Ctx, arg A) (r R, _ error) {
		a := converted[amounts](arg)
		*sum += a.Cents + a.Tip
		return converted[R](amounts{Cents: *sum}), nil
	})
}

func TestAnOldNodeRefusesANewFieldThatIsSet(t *testing.T) {
	atSite(t, func(s *site) {
		hosts := entity.Sharding{Role: "tills"}
		old, _ := paying[onlyCents, onlyCents]("pay")
		oldNode := s.node("tills")
		must(old.Join(oldNode, hosts))
		next, pay := paying[withTip, onlyCents]("pay")
		client := must(next.Join(s.node(), hosts))
		time.Sleep(time.Minute)

		_, err := pay(s.Context(), client, "a", withTip{250, 10})
		if entity.OutcomeOf(err) != entity.NotHandled || !errors.Is(err, entity.ErrTemporary) {
			t.Errorf("the call gives %v with the outcome %v, want a temporary error and NotHandled", err, entity.OutcomeOf(err))
		}
		wantText(t, waitsOf(oldNode), `the field Tip of method "pay"`, "the calls to type", `entity.Removed("pay:Tip")`)
		must(0, pay.Tell(s.Context(), client, "a", withTip{100, 10}))
		if got := must(pay(s.Context(), client, "a", withTip{Cents: 1})); got.Cents != 1 {
			t.Errorf("the sum is %d, want only the call without the new field", got.Cents)
		}
		time.Sleep(time.Hour)
		if why := waitsOf(oldNode); strings.Contains(why, "Tip") {
			t.Errorf("an hour after the last refusal, /why has: %s", why)
		}
	})
}

func TestACallerMayLackFieldsButNotRenameThem(t *testing.T) {
	atSite(t, func(s *site) {
		hosts := entity.Sharding{Role: "tills"}
		join := func(typ *entity.Type[int], roles ...string) error {
			_, err := typ.Join(s.node(roles...), hosts)
			time.Sleep(time.Minute)
			return err
		}
		hosted, _ := paying[onlyCents, onlyCents]("pay")
		must(0, join(hosted, "tills"))
		ahead, _ := paying[onlyCents, withFee]("pay")
		must(0, join(ahead))
		hosted, _ = paying[onlyCents, withTip]("pay")
		must(0, join(hosted, "tills"))
		must(0, join(ahead)) // a restart
		partial, _ := paying[onlyCents, onlyCents]("pay")
		must(0, join(partial))
		renaming, _ := paying[onlyCents, struct{ Cents, Extra int }]("pay")
		wantText(t, join(renaming), `the result of "pay": field Tip is gone`)
	})
}

func TestAFixOnTopOfARollbackIsJudgedByItsOwnChanges(t *testing.T) {
	atSite(t, func(s *site) {
		before, _ := paying[onlyCents, onlyCents]("pay")
		running := host(s, before)
		must(0, running.set("a", 1))
		canary, _ := paying[withTip, withTip]("pay")
		host(s, canary).stop()
		fix, _ := paying[onlyCents, onlyCents]("pay", entity.Removed("Other"))
		entity.Method(fix, "refund", func(*int, entity.Ctx, withFee) (int, error) { return 0, nil })
		host(s, fix)
	})
}

func TestAMethodThatComesBackReadsNoOldWorkAsZero(t *testing.T) {
	atSite(t, func(s *site) {
		before, pay := paying[withTip, onlyCents]("pay")
		h := host(s, before)
		must(0, h.set("a", 1))
		must(0, pay.SendAt(s.Context(), h.client, "a", time.Now().Add(dueIn), withTip{Tip: 10}))
		h.stop()
		without, _ := paying[withTip, onlyCents]("other")
		host(s, without).stop()
		back, _ := paying[withFee, onlyCents]("pay")
		h = host(s, back)
		time.Sleep(2 * dueIn)
		h.stop()
		before, _ = paying[withTip, onlyCents]("pay")
		h = host(s, before)
		time.Sleep(2 * dueIn)
		h.wantState("a", "11")
	})
}

// No guard sees a field that a wire.Unknown keeps, so only the start can refuse its rename.
func TestARenamedFieldOfAnArgumentThatKeepsFieldsIsAlwaysRefused(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(taking(wallet{Cents: 250}, true))()
		_, err := taking(walletRenamed{}, true)(&app.Node{Node: s.node()})
		wantText(t, err, `method "bid": field cents is gone`)
	})
}

func using[A, R any](method string, options ...entity.Option) program {
	typ, pay := paying[A, R](method, options...)
	return func(n *app.Node) (func(context.Context), error) {
		client, err := typ.Join(n.Node, fewShards)
		return func(ctx context.Context) { must(pay(ctx, client, "a", converted[A](tipped))) }, err
	}
}

func TestDevelopmentStaysQuick(t *testing.T) {
	url := "sqlite:" + filepath.Join(t.TempDir(), "a.db")
	must(0, runOnce(t, "dev", url, using[onlyCents, onlyCents]("pay")))
	var refused []string
	for _, edit := range []struct {
		name string
		program
	}{
		{"add a field to an argument", using[withTip, onlyCents]("pay")},
		{"rename it", using[withFee, onlyCents]("pay")},
		{"add another", using[withBoth, onlyCents]("pay")},
		{"remove one", using[struct{ Tip, Fee int }, onlyCents]("pay")},
		{"change its type", using[struct{ Tip, Fee float64 }, onlyCents]("pay")},
		{"add a field to a result", using[withFee, withTip]("pay")},
		{"rename a method", using[withFee, withTip]("charge")},
		{"rename a field of its argument", using[withTip, withTip]("charge")},
		{"rename a field of a result", using[withTip, withFee]("charge")},
		{"bring a method back", using[onlyCents, withTip]("pay")},
	} {
		if err := runOnce(t, "dev", url, edit.program); err != nil {
			refused = append(refused, edit.name)
			wantText(t, err, "-check-accept all")
			must(0, runOnce(t, "dev", url, edit.program, "-check-accept", "all"))
			must(0, runOnce(t, "dev", url, edit.program))
		}
	}
	if fmt.Sprint(refused) != "[rename a field of a result]" {
		t.Errorf("the refused edits are %q, want only the rename in a result", refused)
	}
}

func TestOnlySQLiteAcceptsAllFindings(t *testing.T) {
	atSite(t, func(s *site) {
		c := s.config()
		c.CheckAccept = []string{"all"}
		_, err := app.Check(s.Context(), c, wallets.start)
		wantText(t, err, "for development on SQLite")
	})
}

func TestTheCheckCountsOnlyTheEntitiesThatHaveDataInAField(t *testing.T) {
	joining := func(typ entity.Joinable) program {
		return func(n *app.Node) (func(context.Context), error) {
			_, err := entity.Join(context.Background(), n.Node, n.Sharding, typ)
			return nil, err
		}
	}
	atSite(t, func(s *site) {
		h := host(s, cartsOf[withTip]())
		for id, tip := range map[string]int{"ann": 10, "bob": 0, "eve": 0} {
			must(0, h.set(id, withTip{1, tip}))
		}
		renamed := cartsOf[withFee]()
		entity.View(renamed, "view", func(v *withFee, _ entity.None) (withFee, error) { return *v, nil })
		wantFinding(s.T, s.config(), joining(renamed),
			`(?s)cart: 1 of its entities, such as \["ann"\].*field Tip is gone, also from the result of "view".*entity.Removed\("Tip"\).*Findings: 1`)
		must(0, h.set("ann", withTip{Cents: 1}))
		wantFinding(s.T, s.config(), joining(renamed), `(?s)cart: its entities\n.*field Tip is gone.*Findings: 1`)
	})
}

func TestOneLackedFieldIsOneProblemThatEndsWithItsAcceptance(t *testing.T) {
	atSite(t, func(s *site) {
		old := rolledBack(s)
		ops := must(manage.Handler(old.node, manage.Options{Token: token, OpenReads: true}))
		old.wantState("ann", "{[{lamp}] 1}")
		refusal := old.do("ann", addOne)
		if why := old.why(); strings.Count(why, "protected field") != 1 || strings.Contains(why, "unknown field") {
			t.Errorf("want one entry in /why, got: %s", why)
		}
		id := acceptCommand.FindStringSubmatch(refusal.Error())[1]
		wantText(t, request(ops, "GET", "/entity?type=cart&id=bob", ""), `"unread":[{"field":"Lines[].Gift"`, `"finding":"`+id, `\"B\"`)
		accept(t, old.node, refusal)
		time.Sleep(10 * time.Second)
		old.wantState("eve", "{[{lamp}] 1}")
		if text := old.why() + request(ops, "GET", "/entity?type=cart&id=bob", ""); strings.Contains(text, "Gift") {
			t.Errorf("after the acceptance, the field is still shown: %s", text)
		}
	})
}

func TestAnEncryptedRetryGetsItsFirstResultFromAnyBuild(t *testing.T) {
	type keeps struct {
		wire.Unknown
		Cents int
	}
	type declares struct {
		wire.Unknown
		Cents, Tip, Fee int
	}
	codec := entity.Codec(scrambled{wire.CBOR})
	var kept, otherKept keeps
	must(0, wire.CBOR.Decode(must(wire.CBOR.Append(nil, tipped)), &kept))
	must(0, wire.CBOR.Decode(must(wire.CBOR.Append(nil, amounts{Cents: 251, Tip: 10})), &otherKept))
	atSite(t, func(s *site) {
		ctx := func(key string) context.Context { return entity.WithKey(s.Context(), key) }
		older, payKept := paying[keeps, onlyCents]("pay", codec)
		h := host(s, older)
		must(payKept(ctx("first"), h.client, "a", kept))
		h.stop()

		newer, pay := paying[declares, onlyCents]("pay", codec)
		h = host(s, newer)
		if got, err := pay(ctx("first"), h.client, "a", declares{Cents: 250, Tip: 10}); got.Cents != 250 || err != nil {
			t.Errorf("the newer build answers the retry with %v and %v, want 250", got, err)
		}
		must(pay(ctx("second"), h.client, "a", declares{Cents: 250, Tip: 10}))
		h.stop()

		older, payKept = paying[keeps, onlyCents]("pay", codec)
		h = host(s, older)
		if got, err := payKept(ctx("second"), h.client, "a", kept); got.Cents != 510 || err != nil {
			t.Errorf("the older build answers the retry with %v and %v, want 510", got, err)
		}
		if _, err := payKept(ctx("second"), h.client, "a", otherKept); !errors.Is(err, entity.ErrKeyReused) {
			t.Errorf("another call with the key gives %v, want ErrKeyReused", err)
		}
	})
}

func TestAnEncryptedRetryIsNotRejectedByANodeThatLacksItsField(t *testing.T) {
	codec, hosts := entity.Codec(scrambled{wire.CBOR}), entity.Sharding{Role: "tills"}
	atSite(t, func(s *site) {
		hostWith := func(typ *entity.Type[int]) *troupe.Node {
			n := s.node("tills")
			must(typ.Join(n, hosts))
			time.Sleep(time.Minute)
			return n
		}
		older, _ := paying[onlyCents, onlyCents]("pay", codec)
		newer, pay := paying[withTip, onlyCents]("pay", codec)
		must(0, hostWith(older).Leave(s.Context()))
		n := hostWith(newer)
		client, keyed := must(newer.Join(s.node(), hosts)), entity.WithKey(s.Context(), "once")
		time.Sleep(time.Minute)
		must(pay(keyed, client, "a", withTip{250, 10}))
		must(0, n.Leave(s.Context()))
		hostWith(older)
		if _, err := pay(keyed, client, "a", withTip{250, 10}); !errors.Is(err, entity.ErrTemporary) || entity.OutcomeOf(err) == entity.Rejected {
			t.Errorf("the retry gives %v with the outcome %v, want a temporary error", err, entity.OutcomeOf(err))
		}
	})
}
