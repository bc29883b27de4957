//go:build full || acceptance

package deploytest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// A program joins its declarations, and returns a function that stores some data with them.
type program func(*app.Node) (use func(context.Context), _ error)

func (p program) start(_ context.Context, n *app.Node) (http.Handler, error) {
	_, err := p(n)
	return nil, err
}

// holding stores a state under a type's name.
func holding[S any](name string, state S, options ...entity.Option) program {
	typ := entity.Stored[S](name, options...)
	set := entity.Method(typ, "set", func(s *S, _ entity.Ctx, _ entity.None) (int, error) {
		*s = state
		return 0, nil
	})
	return func(n *app.Node) (func(context.Context), error) {
		client, err := typ.Join(n.Node, n.Sharding)
		return func(ctx context.Context) { must(set(ctx, client, "ann", entity.None{})) }, err
	}
}

// taking has a method with an argument. With reminds, it leaves a reminder for that method.
func taking[A any](arg A, reminds bool, options ...entity.Option) program {
	typ := entity.Stored[int]("auction", options...)
	bid := entity.Method(typ, "bid", func(*int, entity.Ctx, A) (int, error) { return 0, nil })
	open := entity.Method(typ, "open", func(n *int, c entity.Ctx, _ entity.None) (int, error) {
		if reminds {
			bid.Remind(c, "close", deliver.After(day), arg)
		}
		return raised(n), nil
	})
	return func(n *app.Node) (func(context.Context), error) {
		client, err := typ.Join(n.Node)
		return func(ctx context.Context) { must(open(ctx, client, "lamp", entity.None{})) }, err
	}
}

func sharded(shards int, p program) program {
	return func(n *app.Node) (func(context.Context), error) {
		return p(&app.Node{Node: n.Node, Sharding: entity.Sharding{Shards: shards}})
	}
}

func together(programs ...program) program {
	return func(n *app.Node) (_ func(context.Context), failed error) {
		var uses []func(context.Context)
		for _, p := range programs {
			use, err := p(n)
			uses, failed = append(uses, use), errors.Join(failed, err)
		}
		return func(ctx context.Context) {
			for _, use := range uses {
				use(ctx)
			}
		}, failed
	}
}

func projecting(workers int, names ...string) program {
	typ, op := accountsOf("account", func(s *one, _ any) { s.N++ })
	handler := projection.AtLeastOnce(func(context.Context, []projection.Event) error { return nil }, nil)
	return func(n *app.Node) (func(context.Context), error) {
		client := must(typ.Join(n.Node))
		var all []*projection.Projection
		for _, name := range names {
			all = append(all, must(projection.Join(n.Node, client, projection.Config{Name: name, Workers: workers, Handler: handler})))
		}
		return func(ctx context.Context) {
			must(op(ctx, client, "ann", 1))
			for _, p := range all {
				must(0, p.CatchUp(ctx))
			}
		}, nil
	}
}

type (
	purse struct {
		Cents int `json:"cents"`
	}
	purseRenamed struct {
		Balance int `json:"balance"`
	}
	purseRetagged struct {
		Cents int `json:"balance"`
	}
	purseGrown struct {
		Cents int `json:"cents"`
		Limit int
	}
	wallet struct {
		wire.Unknown
		Cents int `json:"cents"`
	}
	walletRenamed struct {
		wire.Unknown
		Balance int `json:"balance"`
	}
	walletRetagged struct {
		wire.Unknown
		Cents int `json:"balance"`
	}
	walletWithOldKey struct {
		wire.Unknown
		Balance int `cbor:"cents" json:"balance"`
	}
	walletGrown struct {
		wire.Unknown
		Cents int `json:"cents"`
		Limit int
	}
	walletNested struct {
		wire.Unknown
		Money purse
	}
)

// A deployment has the findings that the check must make before the second program is deployed, and before
// its rollback. They are regular expressions, and empty for no finding.
type deployment struct {
	from, to          program
	forward, backward string
	obstacle          string // of the rollback, as the first check foresees it
	refused           bool   // the second program cannot start
}

func deployments() map[string]deployment {
	plain, keeps := holding("wallet", purse{250}), holding("wallet", wallet{Cents: 250})
	const oldGone, newGone, newKey = "field cents is gone", "field balance is gone", "stored the field balance"
	const misread = `misread each other: method "bid": `
	const refusesCalls = "would refuse those calls"
	encrypted := entity.Codec(scrambled{wire.CBOR})
	return map[string]deployment{
		"renamed field":      {from: plain, to: holding("wallet", purseRenamed{250}), forward: `lose .*cents`, backward: newGone, obstacle: newKey},
		"renamed field/kept": {from: keeps, to: holding("wallet", walletRenamed{Balance: 250}), forward: oldGone, backward: newGone, obstacle: newKey},
		"renamed field/encrypted": {
			from: holding("wallet", wallet{Cents: 250}, encrypted), to: holding("wallet", walletRenamed{Balance: 250}, encrypted),
			forward: oldGone, backward: newGone, obstacle: newKey,
		},
		"moved field/kept": {
			from: keeps, to: holding("wallet", walletNested{Money: purse{250}}), forward: oldGone, backward: "field Money is gone", obstacle: "field Money",
		},
		"new tag":          {from: plain, to: holding("wallet", purseRetagged{250}), forward: oldGone, backward: newGone, obstacle: newKey},
		"new tag/kept":     {from: keeps, to: holding("wallet", walletRetagged{Cents: 250}), forward: oldGone, backward: newGone, obstacle: newKey},
		"old key/kept":     {from: keeps, to: holding("wallet", walletWithOldKey{Balance: 250})},
		"added field":      {from: plain, to: holding("wallet", purseGrown{250, 1}), backward: "lose .*Limit", obstacle: "stored the field Limit"},
		"added field/kept": {from: keeps, to: holding("wallet", walletGrown{Cents: 250, Limit: 1})},
		"added type":       {from: keeps, to: together(keeps, holding("card", 1))},
		"renamed type": {
			from: plain, to: holding("purse", purse{250}), forward: "wallet: 1 of .*\n.*no longer be read", backward: "purse: 1 of", obstacle: "its entities",
		},
		"renamed type/kept": {
			from: keeps, to: holding("purse", wallet{Cents: 250}), forward: "wallet: 1 of", backward: "purse: 1 of", obstacle: "its entities",
		},
		"argument of a reminder": {
			from: taking(entity.None{}, true), to: taking("sold", true),
			forward: `(?s)stored argument of "bid".*` + misread, backward: `stored argument of "bid"`, obstacle: "misread",
		},
		"renamed field of an argument": {
			from: taking(purse{}, false), to: taking(purseRenamed{}, false), forward: `method "bid": ` + oldGone, obstacle: refusesCalls,
		},
		"renamed field of an argument/kept": {
			from: taking(wallet{}, false), to: taking(walletRenamed{}, false), forward: `method "bid": ` + oldGone, backward: misread + newGone, obstacle: "misread",
		},
		"added field of an argument":    {from: taking(purse{1}, true), to: taking(purseGrown{Cents: 1}, true), obstacle: refusesCalls},
		"removed field of an argument":  {from: taking(purseGrown{Cents: 1}, true), to: taking(purse{1}, true), forward: "field Limit is gone"},
		"named in Removed":              {from: taking(purseGrown{Limit: 1}, true), to: taking(purse{1}, true, entity.Removed("Limit"))},
		"removed field that a call has": {from: taking(purseGrown{Limit: 1}, true), to: taking(purse{1}, true), forward: "stored argument.*Limit"},
		"renamed projection": {
			from: projecting(1, "sales"), to: projecting(1, "totals"),
			forward: `projection sales: .*\n.*"totals" in its place`, backward: `"sales" in its place`, obstacle: "repeat the events",
		},
		"added projection": {from: projecting(1, "sales"), to: projecting(1, "sales", "totals")},
		"workers":          {from: projecting(1, "sales"), to: projecting(2, "sales"), forward: "would not start.*1 workers", refused: true},
		"shards": {
			from: sharded(10, plain), to: sharded(20, plain), forward: "would not start.*stored with 10 shards", obstacle: "10 shards", refused: true,
		},
		"shards/kept":  {from: keeps, to: sharded(20, keeps), forward: "would not start.*stored with 1000 shards", refused: true},
		"shards/unset": {from: sharded(10, plain), to: plain},
	}
}

func TestRenamesAreFoundInBothDirections(t *testing.T) {
	t.Run("sqlite", func(t *testing.T) {
		deployEach(t, func(t *testing.T) string { return "sqlite:" + filepath.Join(t.TempDir(), "a.db") })
	})
	t.Run("postgres", func(t *testing.T) {
		url := pgtest.New(t).URL()
		deployEach(t, func(*testing.T) string { return url })
	})
}

func deployEach(t *testing.T, newURL func(*testing.T) string) {
	var all sync.WaitGroup
	defer all.Wait()
	slots := make(chan struct{}, 6) // the cases mostly wait, so more of them run at once than t.Parallel would allow
	for name, d := range deployments() {
		test := func(t *testing.T) {
			url, cluster := newURL(t), strings.NewReplacer(" ", "-", "/", "-").Replace(name)
			config := settings(url, "-cluster", cluster)
			stop := deploy(t, url, cluster, d.from)
			wantFinding(t, config, d.from, "")
			report := wantFinding(t, config, d.to, d.forward)
			if got := report.Compared[0]; !got.Running || got.IsRollback || got.CanRollBack != (d.obstacle == "") {
				t.Errorf("compared with %+v, want a running build and the obstacle %q", got, d.obstacle)
			}
			wantText(t, report.Compared[0].Obstacles, d.obstacle)
			must(0, stop())
			if d.refused {
				return
			}
			must(0, deploy(t, url, cluster, d.to, report.ids()...)())
			wantFinding(t, config, d.to, "")
			if got := wantFinding(t, config, d.from, d.backward).Compared[0]; got.Running || !got.IsRollback {
				t.Errorf("compared with %+v, want a rollback from a build that has stopped", got)
			}
		}
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			t.Run(name, test)
		})
	}
}

// deploy starts a node, uses it, and waits until its build is recorded.
func deploy(t *testing.T, url, cluster string, p program, accepted ...string) (stop func() error) {
	n, _, stop, err := app.Embed(t.Context(), app.Service{}, "-store", url, "-cluster", cluster, "-new-cluster", cluster, "-listen", "127.0.0.1:0", "-log", "error",
		"-check-accept", strings.Join(accepted, ","))
	must(0, err)
	t.Cleanup(func() { must(0, stop()) })
	must(p(n))(t.Context())
	id := must(builds.Of(n.Node).Build(nil)).ID()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		v := recordsOf(t, n.Store(), cluster)
		if e, _ := v.Find(id); e.RunsOn(v.Live) {
			return stop
		} else if time.Since(began) > time.Minute {
			t.Fatalf("build %s is not recorded as running: %+v", id, v)
		}
	}
}

func recordsOf(t *testing.T, db store.Store, cluster string) builds.View {
	return must(builds.Store{DB: db, Cluster: cluster}.View(t.Context()))
}

type checkReport struct {
	Findings, Accepted []struct{ ID, Type string }
	Coverage           []struct {
		Kind                                string
		Checked, Stored, Stalled, Resumable int
	}
	Compared []struct {
		Running, IsRollback, CanRollBack bool
		Obstacles                        []string
	}
}

func (r checkReport) ids() (ids []string) {
	for _, f := range r.Findings {
		ids = append(ids, f.ID)
	}
	return ids
}

func wantFinding(t *testing.T, c app.Config, p program, finding string) (r checkReport) {
	t.Helper()
	report, err := app.Check(t.Context(), c, p.start)
	if report == nil {
		t.Fatal(err)
	}
	if (err != nil) != (finding != "") || !regexp.MustCompile(finding).MatchString(fmt.Sprint(err)) {
		t.Errorf("want the finding %q, got: %v", finding, err)
	}
	must(0, json.Unmarshal(report, &r))
	return r
}
