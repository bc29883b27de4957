//go:build acceptance

package compat

import (
	"bufio"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/release"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// Release 0.4.0 and this version take turns on a database, and each crashes with open work: runs of
// many kinds, limits, streams, encrypted payloads, SQL steps and messages in the outbox.
func TestAcceptanceStoredDataOfRelease040(t *testing.T) {
	t.Parallel()
	released, current := programs(t, "rollback")
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		rollBack(t, released, current, filepath.Join(t.TempDir(), "rollback.db"))
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		rollBack(t, released, current, postgrestest.New(t).URL())
	})
}

// rollBack runs the generations of testdata/rollback.
func rollBack(t *testing.T, released, current, db string) {
	dir := t.TempDir()
	for i, args := range [][]string{{released}, {current}, {released}, {current, "-last"}} {
		cmd := exec.CommandContext(t.Context(), args[0], append(args[1:], "-store", db, "-dir", dir, "-generation", fmt.Sprint(i+1))...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("generation %d, %v: %v\n%s", i+1, args, err, out)
		}
	}
}

// New nodes join through a node of 0.4.0, which drops their releases from what it passes on. They
// still learn them, and the old node sees only their own roles and versions. Gossip without the new
// field once broke Akka's upgrades: github.com/akka/akka-core/pull/29692.
func TestAcceptanceReleasesBesideRelease040(t *testing.T) {
	t.Parallel()
	old := exec.CommandContext(t.Context(), builtWithRelease(t, "TROUPE_RELEASED", "rollback"), "-seed")
	old.Stderr = t.Output()
	in, err := old.StdinPipe()
	check(t, err)
	out, err := old.StdoutPipe()
	check(t, err)
	check(t, old.Start())
	t.Cleanup(func() { _ = old.Wait() }) // the context has killed it, if it has not left
	lines := bufio.NewScanner(out)
	lines.Scan()
	nodes := []*troupe.Node{joinThrough(t, lines.Text()), joinThrough(t, lines.Text()), joinThrough(t, lines.Text())}
	wantReleases := func(open bool, releases ...string) {
		for _, n := range nodes {
			eventually(t, fmt.Sprint(open, releases), func() string { return fmt.Sprint(release.GateOf(n).AllHave(release.V05), releasesOf(n)) })
		}
	}

	wantReleases(false, "", release.Current, release.Current, release.Current)
	eventually(t, "[1.0.0 [old] Up 1.0.1 [new] Up 1.0.1 [new] Up 1.0.1 [new] Up] map[] []", func() string {
		_, err := fmt.Fprintln(in)
		check(t, err)
		lines.Scan()
		return lines.Text()
	})
	check(t, in.Close())
	wantReleases(true, release.Current, release.Current, release.Current)
}

func joinThrough(t *testing.T, seed string) *troupe.Node {
	t.Helper()
	const quick = 100 * time.Millisecond
	n, err := troupe.Start(t.Context(), troupe.Config{
		Name: "rollback", Seeds: []string{seed}, Roles: []string{"new"}, AppVersion: "1.0.1", Log: slog.New(slog.DiscardHandler),
		Times: troupe.Times{InitialDelay: quick, Gossip: quick, LeaderActions: quick},
	})
	check(t, err)
	t.Cleanup(n.Kill)
	return n
}

func releasesOf(n *troupe.Node) (releases []string) {
	for _, m := range n.View().Members {
		releases = append(releases, m.Release)
	}
	slices.Sort(releases)
	return releases
}

// eventually polls real processes.
func eventually(t *testing.T, want string, get func() string) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for got := get(); got != want; got = get() {
		if time.Now().After(deadline) {
			t.Fatalf("got %s, want %s", got, want)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
