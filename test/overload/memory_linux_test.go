//go:build full || acceptance

package overload

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/headroom"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var documentCount = flag.Int("documents", 3000, "states of 200 KB in the tests of memory; 27000 are 5 GiB")

// These are the limits of the Kubernetes manifest.
const (
	goMemoryLimit = 400 << 20
	containerMiB  = 512
	childVariable = "OVERLOAD_CHILD"
)

// inOwnProcess runs f on one node with SQLite, in a process of its own, and checks that its memory fits the container.
func inOwnProcess(t *testing.T, name string, f func(*testing.T, *troupe.Node)) {
	t.Run(name, func(t *testing.T) {
		if os.Getenv(childVariable) == "" {
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run", "^"+t.Name()+"$", fmt.Sprint("-documents=", *documentCount))
			child.Env = append(os.Environ(), childVariable+"=1", "GOGC=", fmt.Sprint("GOMEMLIMIT=", goMemoryLimit))
			output, err := child.CombinedOutput()
			_, peak, measured := strings.Cut(string(output), "peak: ")
			if err != nil || !measured {
				t.Fatalf("%v:\n%s", err, output)
			}
			t.Logf("%.7s", peak)
			return
		}
		headroom.Reserve() // as package app does
		db := must(sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "documents.db")}))
		cluster := troupetest.New(t, 1, func(*troupe.Node) (none, error) { return none{}, nil }, func(_ int, c *troupe.Config) {
			c.Store, c.Log, c.Roundtrip = db, slog.New(slog.DiscardHandler), false
		})
		f(t, cluster.Node(0))
		var kB int
		_, status, _ := strings.Cut(string(must(os.ReadFile("/proc/self/status"))), "VmHWM:")
		must(fmt.Sscan(status, &kB))
		t.Logf("peak: %d MiB", kB>>10)
		if kB>>10 >= containerMiB {
			t.Fail()
		}
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func joinDocuments(n *troupe.Node, sourced bool) *documents {
	d := newDocuments(sourced)
	d.client = must(d.typ.Join(n))
	return d
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for began := time.Now(); !done(); time.Sleep(100 * ms) {
		if time.Since(began) > 90*sec { // before any entity has been idle for long enough to stop
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func TestMemoryHoldsAFractionOfTheStoredState(t *testing.T) {
	tier.Need(t, tier.Processes)
	for name, sourced := range map[string]bool{"stored": false, "event-sourced": true} {
		inOwnProcess(t, name, func(t *testing.T, n *troupe.Node) {
			d := joinDocuments(n, sourced)
			each(t, *documentCount, 4, d.write)
			each(t, *documentCount, 4, d.read)
		})
	}
	inOwnProcess(t, "runs", func(t *testing.T, n *troupe.Node) {
		runs := must(workflow.New("review", func(w workflow.Ctx, _ []byte) (none, error) { return none{}, workflow.Sleep(w, "wait", time.Hour) }).Join(n))
		each(t, *documentCount, 4, func(i int) error { return runs.Start(t.Context(), nth(i), make([]byte, documentSize)) })
		each(t, *documentCount, 4, func(i int) error { return errOf(runs.Status(t.Context(), nth(i))) })
	})
	inOwnProcess(t, "messages", func(t *testing.T, n *troupe.Node) {
		d, stored := newDocuments(false), make(chan struct{})
		late := entity.Method(d.typ, "late", func(s *Document, _ entity.Ctx, text []byte) (none, error) {
			<-stored
			s.Text = text
			return none{}, nil
		})
		d.client = must(d.typ.Join(n))
		each(t, *documentCount, 4, func(i int) error { return late.SendDurable(t.Context(), d.client, nth(i), make([]byte, documentSize)) })
		close(stored)
		for i := range *documentCount {
			eventually(t, "a message is handled", func() bool { return d.read(i) == nil })
		}
	})
}

func TestMemoryOfTheApplicationEndsNoTimerAndLosesNoState(t *testing.T) {
	tier.Need(t, tier.Processes)
	for _, percent := range []int{65, 85} {
		inOwnProcess(t, fmt.Sprint(percent), func(t *testing.T, n *troupe.Node) {
			d, rooms := joinDocuments(n, false), entity.InMemory[int]("room")
			enter := entity.Method(rooms, "enter", func(n *int, _ entity.Ctx, _ none) (int, error) { *n++; return *n, nil })
			to := must(rooms.Join(n))
			must(enter(t.Context(), to, "hall", none{}))
			must(d.startTimer(t.Context(), d.client, "clock", none{}))
			each(t, 200, 4, d.write)

			own := make([]byte, goMemoryLimit/100*percent)
			defer runtime.KeepAlive(own)
			runtime.GC()
			eventually(t, "idle entities have made room", func() bool { return d.client.Region().Stats().Entities() < 100 })
			each(t, 200, 4, d.read)

			ticks := func() int { return must(d.sizes(t.Context(), d.client, "clock", none{}))[1] }
			before := ticks()
			eventually(t, "the timer runs again", func() bool { return ticks() > before })
			if guests := must(enter(t.Context(), to, "hall", none{})); guests != 2 {
				t.Errorf("the in-memory entity counts %d guests, want 2", guests)
			}
		})
	}
}
