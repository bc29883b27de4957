//go:build (full || acceptance) && unix

package main

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// The shop goes from SQLite to PostgreSQL.
func TestOrdersSurviveACopyUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	t.Parallel()
	from, to := "sqlite:"+filepath.Join(t.TempDir(), "db"), pgtest.New(t).URL()
	buyAcrossACopy(t, faulttest.Setup{Store: from, Placement: "coordinator"}, to, func(string) {})
}

// buyAcrossACopy kills the shops while customers buy, and starts them on a copy. It passes each line that the command
// prints to observe.
func buyAcrossACopy(t *testing.T, s faulttest.Setup, to string, observe func(line string)) {
	troupe := faulttest.BuildCommand(t)
	m := openMarket(t, os.Args[0], s)
	stop := m.startCustomers()
	time.Sleep(10 * time.Second)
	m.MoveStore(syscall.SIGKILL, to, func() { m.Copy(troupe, s.Store, to, observe) })
	time.Sleep(2 * time.Second)
	stop()
	m.post("/stock/b/add", "first", `{"count":9000}`, 200) // a repeat from before the copy
	m.released.Store(true)
	m.Eventually(m.allEnded)
	m.audit()
}
