//go:build acceptance

package compat

import (
	"fmt"
	"testing"
	"time"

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
		"0.11.0/first": "-generation 2 -last", "0.12.0/first": "-generation 2 -last",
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
		for _, name := range []string{"0.11.0/undos", "0.12.0/undos", "0.13.0/undos"} {
			recorded := b.restore(t, name)
			recorded.run(current, "-undos -generation 2")
			recorded.run(current, "-undos -generation 3")
		}
	})
}

// Release 0.10.0 has left terminated runs whose request for a second refund was taken back.
func TestAcceptanceARestartDoesNotTakeTheFirstRefundForTheSecond(t *testing.T) {
	t.Parallel()
	onSQLite.restore(t, "0.10.0/refunded-twice").run(current, "-refunded-twice -generation 2")
}

// The check of each version compares a build with the one that the other has recorded.
func TestAcceptanceRecordedBuildsAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, compareBuilds)
}

func compareBuilds(t *testing.T, b backend) {
	takeTurns(b.restore(t, "0.12.0/builds"), "-builds")
	takeTurns(b.restore(t, "0.13.0/builds"), "-builds")
}

// Each version refuses a build that drops a field which release 0.13.0 has stored.
func TestAcceptanceRecordedFieldsStayProtected(t *testing.T) {
	t.Parallel()
	onSQL(t, protectFields)
}

func protectFields(t *testing.T, b backend) { takeTurns(b.restore(t, "0.13.0/fields"), "-fields") }

// An undo gets the outcome of a step that the other version has stored.
func TestAcceptanceOutcomesOfStepsAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, undoByOutcome)
}

func undoByOutcome(t *testing.T, b backend) {
	takeTurns(b.restore(t, "0.12.0/outcomes"), "-outcomes")
	takeTurns(b.restore(t, "0.13.0/outcomes"), "-outcomes")
}

// takeTurns continues a recording with an upgrade and a rollback.
func takeTurns(s site, flags string) {
	s.run(current, flags+" -generation 2")
	s.run(previous, flags+" -generation 3")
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
