//go:build full || acceptance

package shardsim

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var sourceMutants = flag.Bool("mutants", false, "compile each mutant of the source, and require that the seeds find it")

// A sourceMutant puts a fault back into the library, by replacing a piece of text in one file.
type sourceMutant struct {
	name, scenario string
	file, old, new string // the file is relative to shard/internal
}

var formerFaults = []sourceMutant{
	{"pinned shards keep others moving", "operated-coordinator", "../../placement/external.go", "if to == from {", "if false {"},
	{"a late answer to a release hides the successor", "operated-ring", "ring/shard.go", "lock.Epoch.Less(s.loc.latest.epoch) && !s.own.isOutdated", "false"},
	{"pins are saved in the order of their shards", "operated-coordinator", "coordinator/pins.go", "p.At.Compare(other.At), ", ""},
	{"an inherited pin is lost at the fence", "operated-coordinator", "coordinator/pins.go", "answer.Fenced && p.At.Term < term", "false"},
	{"a drain begins before the lease announces it", "operated-ring", "ring/node.go", "n.lease.isLeaving() && n.canTake(n.self)", "false"},
	{"the coordinator misses a resumption", "operated-coordinator", "coordinator/regions.go", "r.isLeaving && m.Status == member.Up", "false"},
	{"a joining ring node misses its resumption", "operated-ring", "ring/core.go", "!member.Leaves(n.members.view, n.self)", "n.members.isAvailable(n.self)"},
	{"an empty region keeps its drain to itself", "operated-coordinator", "region/departure.go", "d.drain == serving\n", "(d.drain == serving || d.drain == drained && n.hosted == 0)\n"},
	{"an abandoned handoff leaves a wait", "operated-ring", "ring/shard.go", "s.loc.staysHere()", ""},
	{"a pin is tried only once", "operated-coordinator", "coordinator/pins.go", "p.isDone || ps.needsNoHandoff(p, s, term)", "true"},
	{"a lost question leaves a wait", "operated-ring", "ring/location.go", " && now.Sub(l.askedAt) <= patience", ""},
	{"a restored store leaves two owners", "misled-ring", "ring/shard.go", "token != n.lease.token {", "token == 0 {"},
	{"a resumed node uses the lease that it has given up", "operated-ring", "ring/core.go", `c.loseLease(now, "given up")`, ""},
	{"a revoked lock is handed off", "misled-ring", "ring/ownership.go", "o.hosting, o.retryAt = hostingStale, now", "o.retryAt = now"},
}

// TestMutantsOfTheSource checks that each mutant still applies. With -mutants, the seeds must find it.
func TestMutantsOfTheSource(t *testing.T) {
	for _, m := range formerFaults {
		t.Run(m.name, func(t *testing.T) {
			file, err := filepath.Abs(filepath.Join("..", m.file))
			must(t, err)
			source, err := os.ReadFile(file)
			must(t, err)
			if n := strings.Count(string(source), m.old); n != 1 {
				t.Fatalf("%s has %q %d times, want once", m.file, m.old, n)
			}
			if *sourceMutants {
				m.mustBeFound(t, file, strings.Replace(string(source), m.old, m.new, 1))
			}
		})
	}
}

func (m sourceMutant) mustBeFound(t *testing.T, file, mutated string) {
	faulty, overlay := filepath.Join(t.TempDir(), "faulty.go"), filepath.Join(t.TempDir(), "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {file: faulty}})
	must(t, err)
	must(t, os.WriteFile(overlay, replace, 0o600))
	must(t, os.WriteFile(faulty, []byte(mutated), 0o600))
	out, _ := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-tags=full", "-overlay", overlay,
		"-run", "TestSeeds/^"+m.scenario+"$", "-seeds", "1000", "-lines", "0").CombinedOutput()
	_, failure, found := strings.Cut(string(out), ": seed ")
	if !found {
		t.Fatalf("no seed has found it: %.2000s", out)
	}
	failure, _, _ = strings.Cut(failure, "\n")
	t.Logf("caught by seed %.200s", failure)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
