//go:build acceptance

package compat

import (
	"bufio"
	"fmt"
	"log/slog"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/cluster/release/releasetest"
)

// Releases have crashed with open work: runs of many kinds, limits, streams, encrypted payloads, SQL steps, messages in
// the outbox, and from 0.5.0 on indexes, transactions, sweeps, schedules and connections. From 0.6.0 on, they also
// leave changed limits, checkpoints of sweeps and hashed indexes. This version finishes the work. It then
// takes turns with the previous release, and each crashes with the same.
func TestAcceptanceOpenWorkAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, finishOpenWork)
}

// finishOpenWork runs the generations of testdata/rollback.
func finishOpenWork(t *testing.T, b backend) {
	for name, flags := range map[string]string{
		"0.4.0/first": "-generation 2 -last", "0.4.0/rolled-back": "-generation 4 -last",
		"0.5.0/first": "-generation 2 -last", "0.6.0/first": "-generation 2 -last", "0.7.0/first": "-generation 2 -last",
		"0.8.0/first": "-generation 2 -last", "0.9.0/first": "-generation 2 -last", "0.10.0/first": "-generation 2 -last",
	} {
		inParallel(t, name, func(t *testing.T) { b.restore(t, name).run(current, flags) })
	}
	inParallel(t, "previous", func(t *testing.T) {
		s := b.restore(t, releasetest.Previous+"/first")
		s.run(current, "-generation 2 -ticking")
		s.run(previous, "-generation 3 -ticking")
		s.run(current, "-generation 4 -ticking -last")
	})
}

// A snapshot above 1 MiB spares each release the replay of the other's events.
func TestAcceptanceLargeSnapshotsAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, b backend) {
		s := b.restore(t, "0.10.0/large")
		for i, version := range []string{current, previous, current} {
			s.run(version, fmt.Sprint("-large -generation ", i+2))
		}
		if got, want := s.read("effects"), "replayed\t0\nreplayed\t0\nreplayed\t0\nreplayed\t0\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestAcceptanceRunsWithUndosOutlastARollback(t *testing.T) {
	t.Parallel()
	s := onSQLite.newSite(t, "rollback")
	for i, version := range []string{current, previous, current} {
		s.run(version, fmt.Sprint("-undos -generation ", i+1))
	}
	onSQLite.restore(t, "0.10.0/undos").run(current, "-undos -generation 3")
	onSQL(t, func(t *testing.T, b backend) {
		recorded := b.restore(t, "0.11.0/undos")
		recorded.run(current, "-undos -generation 2")
		recorded.run(current, "-undos -generation 3")
	})
}

// New nodes join through a node of the previous release, which closes their gates until it leaves. It sees their
// roles and versions, and drops nothing. Gossip without a new
// field once broke Akka's upgrades: github.com/akka/akka-core/pull/29692.
func TestAcceptanceReleasesBesideThePrevious(t *testing.T) {
	t.Parallel()
	old := exec.CommandContext(t.Context(), program(t, previous, "rollback"), "-seed")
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
			eventually(t, fmt.Sprint(open, releases), func() string { return fmt.Sprint(release.GateOf(n).AllHave(release.V012), releasesOf(n)) })
		}
	}

	wantReleases(false, releasetest.Previous, release.Current, release.Current, release.Current)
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
	slices.SortFunc(releases, release.Compare)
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
