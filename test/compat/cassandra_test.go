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
		"resharded":    reshardRecordings,
		"index":        keepIndex,
		"transactions": resolveTransactions,
		"lanes":        drainRecordedLanes,
		"no feeds":     projectWithoutFeeds,
		"deferred":     finishDeferredFeeds,
		"rolling":      upgradeAndRollBack,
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
	for _, name := range []string{"0.5.0/interrupted", "0.6.0/interrupted", "0.7.0/interrupted", "0.8.0/interrupted", "0.9.0/interrupted"} {
		wantHeads(b.restore(t, name), current, "-heads")
		wantHeads(b.restore(t, name), current, "-index -heads")
	}
	s := b.newSite(t, "interrupt")
	s.run(current, "")
	wantHeads(s, previous, "-heads")
}

// projectWithoutFeeds adds a projection after a rollback, to a type whose events were not published.
func projectWithoutFeeds(t *testing.T, b backend) {
	s := b.newSite(t, "feeds")
	s.run(previous, "-events 1")
	s.run(current, "-feeds 0 -events 2")
	if got := s.run(previous, "-project 1"); !strings.Contains(got, "run troupe migrate") {
		t.Errorf("the previous release reports %q, want a failure that names the command", got)
	}
	s.run(current, "-index")
	if got, want := s.run(previous, "-project 3"), "1 2 3 "; got != want {
		t.Errorf("projected %q, want %q", got, want)
	}
}

// finishDeferredFeeds has the previous release continue after a process that has acknowledged events and not published them.
func finishDeferredFeeds(t *testing.T, b backend) {
	s := b.newSite(t, "feeds")
	s.run(current, "-feeds 2 -lose -events 5")
	if got, want := s.run(previous, "-events 1 -project 6"), "1 2 3 4 5 6 "; got != want {
		t.Errorf("projected %q, want %q", got, want)
	}
}
