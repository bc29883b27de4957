//go:build (full || acceptance) && unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// The shop is killed on SQLite while customers buy, and goes on with a copy in PostgreSQL.
func TestOrdersSurviveACopyUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	t.Parallel()
	troupe := filepath.Join(t.TempDir(), "troupe")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", troupe, "../../cmd/troupe").CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	from, to := "sqlite:"+filepath.Join(t.TempDir(), "db"), pgtest.New(t).URL()
	m := openMarket(t, os.Args[0], faulttest.Setup{Store: from, Placement: "coordinator"})
	stop := m.startCustomers()
	time.Sleep(10 * time.Second)
	m.MoveStore(syscall.SIGKILL, to, func() {
		m.Eventually(func() error { // the registrations must expire
			out, err := exec.CommandContext(t.Context(), troupe, "copy", from, to).CombinedOutput()
			if !strings.Contains(string(out), "stop all nodes first") {
				t.Logf("%s", out)
			}
			return err
		})
	})
	time.Sleep(2 * time.Second)
	stop()
	m.post("/stock/b/add", "first", `{"count":9000}`, 200) // a repeat from before the copy
	m.released.Store(true)
	m.Eventually(m.allEnded)
	m.audit()
}
