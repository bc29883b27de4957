//go:build acceptance

package compat

import (
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/servertest"
)

// The tests share one server, which takes long to start.
func TestCassandraAcrossReleases(t *testing.T) {
	b := backend{"cassandra", servertest.StartCassandra(t).Address}
	for name, test := range map[string]func(*testing.T, backend){
		"entities":     keepLedger,
		"open work":    finishOpenWork,
		"letters":      resolveFailingMessages,
		"unawaited":    finishUnawaitedTasks,
		"resharded":    reshardRecordings,
		"index":        keepIndex,
		"transactions": resolveTransactions,
		"lanes":        drainRecordedLanes,
		"no feeds":     projectWithoutFeeds,
		"deferred":     finishDeferredFeeds,
		"builds":       compareBuilds,
		"fields":       protectFields,
		"outcomes":     undoByOutcome,
		"full stop":    upgradeAndRollBack,
	} {
		inParallel(t, name, func(t *testing.T) { test(t, b) })
	}
}

// keepIndex repairs an index whose entities release 0.4.0 has changed, deleted and purged.
func keepIndex(t *testing.T, b backend) { b.restore(t, "0.4.0/unindexed").run(current, "-indexed 4") }

// resolveTransactions has each version complete or abort the interrupted transactions of the other.
func resolveTransactions(t *testing.T, b backend) {
	wantHeads := func(s site, version, flags string) {
		if got, want := s.run(version, flags), "00 00 11 11 11 "; got != want {
			t.Errorf("%s %s: got %q, want %q", version, flags, got, want)
		}
	}
	for _, name := range []string{"0.5.0/interrupted", "0.6.0/interrupted", "0.7.0/interrupted", "0.8.0/interrupted", "0.9.0/interrupted", "0.10.0/interrupted", "0.11.0/interrupted", "0.12.0/interrupted", "0.13.0/interrupted"} {
		wantHeads(b.restore(t, name), current, "-heads")
		wantHeads(b.restore(t, name), current, "-index -heads")
	}
	s := b.newSite(t, "interrupt")
	s.run(current, "")
	wantHeads(s, previous, "-heads")
}

// projectWithoutFeeds adds a projection after a rollback, to a type whose events were not published.
func projectWithoutFeeds(t *testing.T, b backend) {
	for _, release := range []string{"0.10.0", "0.11.0", "0.12.0", "0.13.0"} {
		inParallel(t, release, func(t *testing.T) { projectAfterMigration(t, b.restore(t, release+"/no-feeds")) })
	}
}

func projectAfterMigration(t *testing.T, s site) {
	s.run(current, "-feeds 0 -events 1")
	if got, _ := s.command(t.Context(), previous, "-project 1").CombinedOutput(); !strings.Contains(string(got), "troupe migrate") {
		t.Errorf("the previous release reports %q, want a failure that names the command", got)
	}
	s.run(current, "-index")
	if got, want := s.run(previous, "-project 4"), "1 2 3 4 "; got != want {
		t.Errorf("projected %q, want %q", got, want)
	}
}

// finishDeferredFeeds has each version continue after a process of the other has acknowledged events and not published them.
func finishDeferredFeeds(t *testing.T, b backend) {
	fresh := b.newSite(t, "feeds")
	fresh.run(current, "-feeds 2 -lose -events 5")
	for version, s := range map[string]site{previous: fresh, current: b.restore(t, "0.10.0/deferred")} {
		if got, want := s.run(version, "-events 1 -project 6"), "1 2 3 4 5 6 "; got != want {
			t.Errorf("%s has projected %q, want %q", version, got, want)
		}
	}
}
