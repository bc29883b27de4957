//go:build acceptance

package compat

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

// This version and the previous release take turns on a database of release 0.2.0, and the program's types change in
// between. Events, snapshots, keys, messages, reminders, offsets and replica keys are all kept.
func TestAcceptanceDurableEntitiesAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, keepLedger)
}

// keepLedger runs the generations of testdata/ledger.
func keepLedger(t *testing.T, b backend) {
	later := []struct{ version, flags string }{
		{current, "-generation 2"},
		{previous, "-generation 3"},
		{current, "-generation 4"},
		{current, "-generation 5 -changed"},
		{current, "-generation 6"}, // a rollback starts only if its build was recorded
	}
	for name, recorded := range map[string]int{"0.2.0/first": 1, "0.2.0/rolled-back": 3} {
		inParallel(t, name, func(t *testing.T) {
			s := b.restore(t, name)
			common := ""
			if s.keyspace != "" {
				convertLedger(s)
				common = " -converted"
			}
			for _, g := range later[recorded-1:] {
				s.run(g.version, g.flags+common)
			}
		})
	}
}

func (s site) migrate() {
	s.t.Helper()
	if out, err := exec.CommandContext(s.t.Context(), program(s.t, current, "troupe"), "migrate", s.url).CombinedOutput(); err != nil {
		s.t.Fatalf("troupe migrate: %v\n%s", err, out)
	}
}

// convertLedger converts a keyspace that release 0.2.0 has written, which had only the basic mode. Nodes refuse it until then.
func convertLedger(s site) {
	t := s.t
	s.wantRefusal(current, "-generation 2", "troupe migrate")
	s.migrate()
	db, err := cassandra.Open(t.Context(), cassandra.Config{URL: s.url})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if page, err := db.Entities(t.Context(), driver.TypeID{Cluster: "ledger", Type: "account"}, "", 100); len(page) != 10 || err != nil {
		t.Errorf("listed accounts: %v, %v; want 10", page, err)
	}
}

// This version ends the workflow runs, tasks and requests of release 0.3.0, without repeating a stored step or changing
// an idempotency key. It also ends the runs that 0.3.0 has left alone after a rollback.
func TestAcceptanceWorkflowsAndTasksAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, b backend) {
		b.restore(t, "0.3.0/first").run(current, "-generation 2")
		b.restore(t, "0.3.0/rolled-back").run(current, "-generation 4 -last")
	})
}

// This version continues with a database of release 0.1.0: balances and remembered
// entities are kept, and fencing tokens keep increasing.
func TestAcceptanceReleasedDatabases(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, b backend) {
		for _, tt := range []struct{ name, recording, flags string }{
			{"coordinator", "0.1.0/coordinator", ""},
			{"ring", "0.1.0/ring", "-ring"},
			{"coordinator to ring", "0.1.0/coordinator", "-ring"},
			{"remembered", "0.1.0/remembered", "-remember -recover"},
		} {
			inParallel(t, tt.name, func(t *testing.T) { depositAgain(b.restore(t, tt.recording), tt.flags) })
		}
	})
}

func depositAgain(s site, flags string) {
	before := checkDeposits(s.t, s.read(outputFile), 1)
	after := checkDeposits(s.t, s.run(current, flags), 2)
	if after <= before {
		s.t.Errorf("fencing token %d follows %d; want a higher one", after, before)
	}
}

// checkDeposits checks in the output of testdata/bank that each account has received the given number of deposits,
// and returns the fencing token.
func checkDeposits(t *testing.T, out string, deposits int) (token uint64) {
	t.Helper()
	_, err := fmt.Sscanf(out, "token %d", &token)
	check(t, err)
	for n := 1; n <= 50; n++ {
		if want := fmt.Sprintf("account-%d %d\n", n, n*deposits); !strings.Contains(out, want) {
			t.Fatalf("the bank did not print %q:\n%s", want, out)
		}
	}
	return token
}
