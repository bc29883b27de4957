//go:build acceptance

package compat

import (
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
