//go:build full || acceptance

package swarm

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/replay"
)

var runMutants = flag.Bool("mutants", false, "build the library with known faults, and check that a simulation finds each within 200 seeds")

const seedsPerMutant = 200

// Without -mutants, this checks only that each fault can still be planted. All are in one binary, and the environment selects one.
func TestMutantsAreFound(t *testing.T) {
	sources := mutatedSources(t)
	if !*runMutants {
		return
	}
	program, err := replay.Build(t.Context(), t.TempDir(), ".", sources)
	if err != nil {
		t.Fatal(err)
	}
	for test, mutants := range map[string][]mutant{"TestSwarm": swarmMutants, "TestLifetime": lifetimeMutants} {
		for _, m := range mutants {
			if m.symptom == "" { // a further change for the same fault
				continue
			}
			t.Run(m.name, func(t *testing.T) {
				t.Parallel()
				search(t, program, test, m)
			})
		}
	}
}

// search runs seeds until one shows the mutant's symptom. That seed must pass without the mutant.
func search(t *testing.T, program *replay.Program, test string, m mutant) {
	run := func(seed uint64, name string) replay.Result {
		r, err := program.Run(t.Context(), replay.Run{Seed: seed, Args: []string{"-test.run", test}, Env: []string{"SWARM_MUTANT=" + name}, Timeout: 10 * time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	symptom := regexp.MustCompile(`seed \d+ fails: (` + m.symptom + `): .*`)
	for seed := *firstSeed; seed < *firstSeed+seedsPerMutant; seed++ {
		found := symptom.FindString(run(seed, m.name).Log)
		if found == "" {
			continue
		}
		if control := run(seed, ""); !control.Passed {
			t.Errorf("seed %d of %s also fails without the mutant", seed, test)
		}
		t.Logf("%.200s", found)
		return
	}
	if reason, known := missed[m.name]; known {
		t.Skipf("a known miss: %s", reason)
	}
	t.Errorf("%d seeds of %s show no problem of the kind %s", seedsPerMutant, test, m.symptom)
}

// mutatedSources returns the changed and added files by their absolute paths.
func mutatedSources(t *testing.T) map[string]string {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	sources := map[string]string{}
	for _, m := range slices.Concat(lifetimeMutants, swarmMutants) {
		path := filepath.Join(root, m.file)
		if sources[path] == "" {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			sources[path] = string(text)
		}
		if n := strings.Count(sources[path], m.old); n != 1 {
			t.Fatalf("%s: %s has %q %d times, want once", m.name, m.file, m.old, n)
		}
		planted := strings.NewReplacer("$0", m.old, "ON", fmt.Sprintf("(mutant == %q)", m.name)).Replace(m.new)
		sources[path] = strings.Replace(sources[path], m.old, planted, 1)
		dir := filepath.Dir(path)
		sources[filepath.Join(dir, "mutant.go")] = fmt.Sprintf(`package %s; import "os"; var mutant = os.Getenv("SWARM_MUTANT")`, filepath.Base(dir))
	}
	return sources
}
