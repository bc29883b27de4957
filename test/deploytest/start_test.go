//go:build full || acceptance

package deploytest_test

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/projection"
)

// runOnce lets app.Run serve a program until that has been used and recorded.
func runOnce(t *testing.T, service, url string, p program, flags ...string) error {
	flags = append(flags, "-store", url, "-listen", "127.0.0.1:0", "-http", "127.0.0.1:0", "-manage", "127.0.0.1:0", "-log", "error")
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	return app.Run(ctx, must(app.Service{Name: service}.Load(flags, nil)), func(_ context.Context, n *app.Node) (http.Handler, error) {
		use, err := p(n)
		if err != nil {
			return nil, err
		}
		use(ctx)
		id := must(builds.Of(n.Node).Build(nil)).ID()
		go func() {
			defer stop()
			for ctx.Err() == nil {
				v, _ := builds.Store{DB: n.Store(), Cluster: n.Name()}.View(ctx)
				if e, _ := v.Find(id); e.RunsOn(v.Live) {
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
		}()
		return nil, nil
	})
}

func TestAServiceRefusesOnlyANewBuildThatMisreadsItsData(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.db")
	url := "sqlite:" + file
	starts := func(what, service string, p program, flags ...string) {
		t.Helper()
		if err := runOnce(t, service, url, p, flags...); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	// refused returns the ID of the refusal, which must also be that of the check's only finding.
	refused := func(p program, texts ...string) (id string) {
		t.Helper()
		id = wantFinding(t, must(app.Service{Name: "bank"}.Load([]string{"-store", url, "-log", "error"}, nil)), p, "Findings: 1").Findings[0].ID
		for range 2 { // a refused build is not recorded
			wantText(t, runOnce(t, "bank", url, p), append(texts, "-check-accept "+id, file+" has only development data")...)
		}
		return id
	}
	first := together(wallets, projecting(1, "sales"))
	starts("the first build", "bank", first)
	starts("a new cluster in the database", "other", renamedWallets, "-new-cluster", "other")
	starts("another service with a similar type", "shop", holding("voucher", wallet{Cents: 1}), "-cluster", "bank")

	renamesField := together(renamedWallets, projecting(1, "sales"))
	renamesType := together(holding("purse", wallet{Cents: 1}), projecting(1, "sales"))
	refused(renamesType, "type wallet", `the new type "purse" in its place`)
	starts("an accepted finding", "bank", renamesField, "-check-accept", refused(renamesField, "field cents is gone"))
	starts("a rollback", "bank", first)
	starts("a restart without the acceptance", "bank", renamesField)
	starts("a similar type that is joined first", "bank", together(holding("pouch", walletRenamed{}), renamesField))
	starts("a second projection that is joined first", "bank", together(renamedWallets, projecting(1, "totals", "sales")))
	starts("the removal of the old projection", "bank", together(renamedWallets, projecting(1, "totals")))
	starts("a new mode of the program", "bank", carts)
}

func TestATypeIsNotRenamedUnnoticedWithOtherChanges(t *testing.T) {
	url := "sqlite:" + filepath.Join(t.TempDir(), "a.db")
	counting := func(name string, methods ...string) program {
		typ, pay := accountsOf(name, func(s *one, _ any) { s.N++ }, entity.SnapshotEvery(-1)) // so no record has its state
		for _, method := range methods {
			entity.View(typ, method, func(s *one, _ int) (int, error) { return s.N, nil })
		}
		return func(n *app.Node) (func(context.Context), error) {
			client, err := typ.Join(n.Node)
			return func(ctx context.Context) { must(pay(ctx, client, "ann", 1)) }, err
		}
	}
	must(0, runOnce(t, "bank", url, counting("account", "balance")))
	wantText(t, runOnce(t, "bank", url, counting("ledger", "balance", "total")), `the new type "ledger"`)
}

func TestARenamedProjectionHandlesNoEventAgain(t *testing.T) {
	url := "sqlite:" + filepath.Join(t.TempDir(), "a.db")
	must(0, runOnce(t, "bank", url, projecting(1, "sales")))
	var handled atomic.Int64
	handler := projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
		handled.Add(int64(len(events)))
		return nil
	}, nil)
	renamed := func(n *app.Node) (func(context.Context), error) {
		must(projection.Join(n.Node, must(accounts.Join(n.Node)), projection.Config{Name: "totals", Handler: handler}))
		return func(ctx context.Context) { // the start function goes on until the projection's worker has started
			for handled.Load() == 0 && ctx.Err() == nil && !strings.Contains(fmt.Sprint(extension.Open(manage.Options{}).Waits(n.Node)), "may be a new name") {
				time.Sleep(10 * time.Millisecond)
			}
		}, nil
	}
	err := runOnce(t, "bank", url, renamed)
	wantText(t, err, "projection sales", `"totals" in its place`)
	if handled.Load() > 0 {
		t.Errorf("the refused build has handled %d events", handled.Load())
	}
	id := wantFinding(t, settings(url, "-cluster", "bank"), renamed, "Findings: 1").Findings[0].ID
	must(0, runOnce(t, "bank", url, renamed, "-check-accept", id))
	if handled.Load() == 0 {
		t.Error("the accepted projection has handled no event")
	}
}
