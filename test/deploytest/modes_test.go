//go:build full || acceptance

package deploytest_test

import (
	"context"
	"testing"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
)

// changing changes one entity in place, with a method that has its type's name.
func changing[S any](name string, change func(*S), options ...entity.Option) program {
	typ := entity.Stored[S](name, options...)
	op := entity.Method(typ, name, func(s *S, _ entity.Ctx, _ entity.None) (int, error) {
		change(s)
		return 0, nil
	})
	return func(n *app.Node) (func(context.Context), error) {
		client, err := typ.Join(n.Node)
		return func(ctx context.Context) { must(op(ctx, client, "ann", entity.None{})) }, err
	}
}

var (
	carts = changing("cart", func(s *struct{ Items []string }) { s.Items = []string{"lamp"} })
	users = changing("user", func(s *struct{ Name string }) { s.Name = "Ann" })
)

func TestTheModesOfOneProgramNeedNoRoles(t *testing.T) {
	for name, common := range map[string]program{"no common type": together(), "a common type": users} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				stopBank, stopShop := s.start(together(common, wallets)), s.start(together(common, carts))
				for _, next := range []func(){stopBank, stopShop, s.wantNoWarning} {
					wantFinding(s.T, s.config(), together(common, wallets), "")
					wantFinding(s.T, s.config(), together(common, carts), "")
					wantFinding(s.T, s.config(), together(common, grownWallets), "")
					wantFinding(s.T, s.config(), together(common, renamedWallets), `(?s)field cents is gone.*Left out \["cart"\].*Findings: 1`)
					next()
				}
			})
		})
	}
}

func TestARenamedTypeIsFoundBesideAnotherMode(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(together(users, wallets))
		s.start(together(users, carts))
		wantFinding(s.T, s.config(), together(users, holding("purse", wallet{})), "(?s)wallet: 1 of its entities.*Findings: 1")
	})
}

func (s *site) wantNoWarning() { s.wantWarnings() }

func TestAModeMayHostOnlySomeTypesOfAnother(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(together(wallets, carts))
		s.start(wallets)
		wantFinding(s.T, s.config(), wallets, "")
		wantFinding(s.T, s.config(), grownWallets, "")
	})
}

func TestModesMayHaveProjectionsWithOneSource(t *testing.T) {
	atSite(t, func(s *site) {
		stopMail, stopSearch := s.start(projecting(1, "mail")), s.start(projecting(1, "search"))
		wantFinding(s.T, s.config(), projecting(1, "mail"), "")
		wantFinding(s.T, s.config(), projecting(1, "search"), "")
		stopMail()
		stopSearch()
		wantFinding(s.T, s.config(), projecting(1, "mail"), "")
	})
}

func TestARenamedOrRemovedTypeIsNotTakenForAMode(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(together(users, wallets))
		const dropped = "wallet: 1 of its entities"
		wantFinding(s.T, s.config(), together(users, changing("purse", func(*walletGrown) {})), dropped)
		wantFinding(s.T, s.config(), together(users, carts), dropped)
		wantFinding(s.T, s.config(), holding("purse", 1), dropped)
		wantFinding(s.T, s.config(), carts, "") // it has nothing in common with the running build
	})
}

func TestOneReleaseMayRemoveAFieldAndAddAnother(t *testing.T) {
	type before = struct {
		wire.Unknown
		N, Old int
	}
	type after = struct {
		wire.Unknown
		N, New int
	}
	sets, clears := changing("t", func(s *before) { s.Old++ }), changing("t", func(s *before) { s.N, s.Old = 1, 0 })
	adds, removesOld := func(s *after) { s.New++ }, entity.Removed("Old")
	for name, d := range map[string]deployment{
		"emptied and kept":     {from: clears, to: changing("t", adds, removesOld)},
		"emptied and not kept": {from: changing("t", func(s *struct{ N, Old int }) { s.N++ }), to: changing("t", func(s *struct{ N, New int }) { s.N++ }, removesOld)},
		"renamed":              {from: sets, to: changing("t", adds), forward: "field Old is gone", backward: "field New is gone"},
		"renamed and not set":  {from: sets, to: changing("t", func(s *after) { s.N++ }), forward: "field Old is gone", backward: "field New is gone"},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				stop := s.start(d.from)
				wantFinding(s.T, s.config(), d.to, d.forward)
				stop()
				s.force(d.to)
				wantFinding(s.T, s.config(), d.from, d.backward)
			})
		})
	}
}

// A step's result is not declared, so both programs are the same build, and no record shows the rollback.
func TestAKeptFieldThatAStepsResultHasGainedIsNoFinding(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(booking(walletGrown{Cents: 1, Limit: 1}))
		wantFinding(s.T, s.config(), booking(wallet{}), "")
	})
}

func TestTheCheckRecognizesARecordedBuild(t *testing.T) {
	atSite(t, func(s *site) {
		p := together(calling(purse{1}), projecting(2, "sales"), sharded(7, wallets), func(n *app.Node) (func(context.Context), error) {
			tasking()(n.Node)
			return func(context.Context) {}, nil
		})
		s.start(p)
		report := must(app.Check(s.Context(), s.config(), p.start))
		wantText(s.T, string(report), `{"build":"`+recordsOf(s.T, s.db, "site").Entries[0].ID+`","findings":[]`)
	})
}
