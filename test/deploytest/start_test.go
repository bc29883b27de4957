//go:build full || acceptance

package deploytest_test

import (
	"context"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/internal/entities/builds"
)

// runOnce lets app.Run serve a program until that has been used and recorded. It reports whether the node has started.
func runOnce(t *testing.T, service, url string, p program, flags ...string) (started bool, _ error) {
	flags = append(flags, "-store", url, "-listen", "127.0.0.1:0", "-http", "127.0.0.1:0", "-manage", "127.0.0.1:0", "-log", "error")
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	err := app.Run(ctx, must(app.Service{Name: service}.Load(flags, nil)), func(_ context.Context, n *app.Node) (http.Handler, error) {
		use, err := p(n)
		if err != nil || n.Checking {
			return nil, err
		}
		started = true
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
	return started, err
}

func TestCheckOnStartRefusesOnlyANewBuildWithAFinding(t *testing.T) {
	url := "sqlite:" + filepath.Join(t.TempDir(), "a.db")
	starts := func(what, service string, p program, flags ...string) {
		t.Helper()
		if started, err := runOnce(t, service, url, p, flags...); !started || err != nil {
			t.Fatalf("%s: started is %v, with the error %v", what, started, err)
		}
	}
	const gate = "-check-on-start"
	starts("the first build", "bank", together(wallets, taking(purse{}, true)), gate)
	starts("a new cluster in the database", "other", renamedWallets, gate)
	starts("another service in the cluster", "shop", cards, gate, "-cluster", "bank")

	renames := together(renamedWallets, taking(purse{}, true))
	for range 2 { // a refused build is not recorded
		started, err := runOnce(t, "bank", url, renames, gate)
		wantText(t, err, "field cents is gone", "Findings: 1")
		if started {
			t.Fatal("a renamed field has started")
		}
	}
	id := wantFinding(t, must(app.Service{Name: "bank"}.Load([]string{"-store", url, "-log", "error"}, nil)), renames, "cents").Findings[0].ID
	starts("an accepted finding", "bank", renames, gate, "-check-accept", id)
	starts("a rollback with a finding", "bank", together(wallets, taking(purse{}, true)), gate)
	starts("a restart with a finding", "bank", renames, gate)
	partly := func(n *app.Node) (func(context.Context), error) {
		if n.Checking {
			return renames(n)
		}
		return together(renames, holding("extra", 1))(n)
	}
	starts("a build that joins less during the check", "partly", partly, gate)
	starts("its restart", "partly", partly, gate)
	starts("a new mode of the program", "bank", carts, gate, "-check-skip", "auction")
	starts("a restart whose start function panics during the check", "bank", func(n *app.Node) (func(context.Context), error) {
		if n.Checking {
			panic("it needs a running node")
		}
		return renames(n)
	}, gate)
	starts("a finding without the setting", "bank", holding("purse", 1))

	_, _, _, err := app.Embed(t.Context(), app.Service{}, "-store", url, gate)
	wantText(t, err, "must call app.Check")
}
