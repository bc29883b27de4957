package linear

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var mutants = flag.Bool("mutants", false, "build each bug in the source, and run the check that must find it")

// Without -mutants, this checks only that each bug can still be planted.
func TestBugsInTheSourceOfTransactionsAreFound(t *testing.T) {
	const (
		serializable = "./test/linear -run StrictlySerializable"
		histories    = "./test/linear -v -short -run TestTransactionsAreStrictlySerializable$"
		swarm        = "./test/swarm -run TestSwarm -seeds 100 -failfast -on txn,hot"

		earlyGiveBack = "loan.GiveBack(nil); s.loan = ended{loan}; p.manager.workers.run(s) }; type ended struct{ Loan }; func (ended) GiveBack(error) {"
	)
	for _, bug := range []struct{ name, file, old, new, check, symptom string }{
		{"a method runs under a shared lock", "txn/session.go", "view || !l.Shared", "true", serializable, "not serializable"},
		{"an entity handles messages during its loan", "txn/loan.go", "p.manager.workers.run(s)", earlyGiveBack, histories, "Illegal"},
		{"concurrent calls interleave", "txn/dispatch.go", "queue.overtaken(m)", "false", histories, "Illegal"},
		{"a Find is not checked", "txn/group.go", "send(g.writes, g.of.reads)", "send(g.writes, nil)", serializable, "Illegal"},
		{"a batch has a read and its change", "engine/claims.go", "return w.Ownership.Shard.Type == r.Type", "return false", "./entity -run ShareNoBatch", "--- FAIL"},
		{"a change keeps its promise", "engine/promise.go", "result != r.Result", "result == Digest{}", serializable, "not serializable"},
		{"a chain has a read and its change", "engine/chain.go", "earlier.mayOutdate(all[i].Reads)", "false", "./internal/entities/txn -run ChecksFind", "seats sold"},
		{"a failed chain is not undone", "engine/branch.go", "e.image.seq != lost[0].before.seq", "len(lost) == 1", serializable, "Illegal"},
		{"a successor's change is not committed", "engine/chain.go", "MergeWrite(&l.write, p.write)", "_, l.write = p, parts[0].write", swarm, "problems"},
	} {
		t.Run(bug.name, func(t *testing.T) {
			check := func(err error) {
				if err != nil {
					t.Fatal(err)
				}
			}
			file, err := filepath.Abs("../../internal/entities/" + bug.file)
			check(err)
			source, err := os.ReadFile(file)
			check(err)
			if n := strings.Count(string(source), bug.old); n != 1 {
				t.Fatalf("%s has %q %d times", bug.file, bug.old, n)
			}
			if !*mutants {
				return
			}
			faulty, overlay := filepath.Join(t.TempDir(), "faulty.go"), filepath.Join(t.TempDir(), "overlay.json")
			replace, err := json.Marshal(map[string]map[string]string{"Replace": {file: faulty}})
			check(err)
			check(os.WriteFile(overlay, replace, 0o600))
			check(os.WriteFile(faulty, []byte(strings.Replace(string(source), bug.old, bug.new, 1)), 0o600))
			// Without -count=1, the test cache would repeat one chance miss of a random check in every later run.
			run := exec.CommandContext(t.Context(), "go", append([]string{"test", "-count=1", "-tags=full", "-overlay", overlay}, strings.Fields(bug.check)...)...)
			run.Dir = "../.."
			out, err := run.CombinedOutput()
			if err == nil || !strings.Contains(string(out), bug.symptom) {
				t.Errorf("the bug was not found: %.2000s", out)
			}
		})
	}
}
