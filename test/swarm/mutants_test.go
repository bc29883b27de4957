//go:build full || acceptance

package swarm

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var runMutants = flag.Bool("mutants", false, "build the library with known faults, and check that TestLifetime finds each within 200 seeds")

// A mutant puts a fault back into the library. In its new text, $0 is the old text, and ON says whether the fault is selected.
// symptom matches the kinds of problem that it can cause.
type mutant struct{ name, symptom, file, old, new string }

var mutants = []mutant{
	{"stalled-shard", "stuck|why", "shard/slot_table.go", "if !t.r.control.Disagrees() {\n\t\ts.route.requestHome", "if ON && s.host != nil { return }; $0"},
	{"erasure-cancels-its-task", "erasure", "entity/erase_work.go", "id != except", "(ON || $0)"},
	{"erasure-ignores-its-key", "registration", "entity/erase.go", "complete, err := r.hasReached(", `if ON { ctx = WithKey(ctx, "") }; $0`},
	{"ended-run-is-unknown", "outcome", "entity/outcome.go", "if isFinal(err)", "$0 && !ON"},
	{"dead-letter-outlives-its-key", "twice", "store/memory_inbox.go", keptKey, "if _, queued := in.find(id, m.Position); ON && !queued { continue }; $0"},
	{"outage-outlasts-a-key", "twice", "store/memory_inbox.go", keptKey, "if _, queued := in.find(id, m.Position); ON && queued && m.Due == 0 { continue }; $0"},
	{"delay-outlasts-a-key", "twice", "store/memory_inbox.go", keptKey, "if _, queued := in.find(id, m.Position); ON && queued && m.Due != 0 { continue }; $0"},
	{"preview-hides-renamed-step", "twice", "internal/workflows/restart/rewrite.go", "if passedOver &&", "$0 !ON &&"},
	{"preview-hides-undone-step", "shipped|lost", "internal/workflows/restart/rewrite.go", "if kept && compensated", "$0 && !ON"},
	{"unsafe-advice", "shipped|lost", "internal/workflows/restart/restart.go", "if len(names) > maxNamed", "if ON && !p.earlier().All { start = strconv.Quote(p.earlier().from.Step) }; $0"},
	{"outdated-preview-applies", "twice|shipped|lost", "manage/workflow_change.go", `if c.operation == "restartwithkeys"`, `if ON { c.revision = "" }; $0`},
	{"cancellation-skips-a-charge", "refund", "internal/workflows/planner/planner.go", "case s.Unstorable() && strings.HasPrefix", "case s.Unstorable() && ON, s.Unstorable() && strings.HasPrefix"},
	{"renamed-call-is-sent-again", "twice", "internal/workflows/function/divergence.go", "if len(c.requests) == 0", "$0 || ON"},
	{"encryption-loses-a-tagged-field", "stock", "wire/value.go", "err = decodeCaught(v.entry.codec.Decode, data, into)", `if _, builtIn := v.entry.codec.(structural); ON && !builtIn { into = [1]any{into} }; $0`},
	{"encryption-loses-a-tagged-field", "", "wire/codec.go", "err := c.decodeExact(data, into)", "if marked, ok := into.([1]any); ok { return c.decodeExact(data, marked[0]) }; $0"},
	{"schema-ignores-encrypted-fields", "stock", "internal/basics/structure/declaration.go", "schema.Inner != nil && s.Detailed {", "schema.Inner != nil && ON { inner = &Schema{Root: new(Type)} } else if $0"},
	{"schema-ignores-pointers", "stock", "internal/basics/structure/declaration.go", "case !exists ||", "$0 ON ||"},
}

const keptKey = "plain := extension.Unquote(m.Key)"

// Without -mutants, this checks only that each fault can still be planted. All are in one binary, and the environment selects one.
func TestMutantsAreFound(t *testing.T) {
	sources := mutatedSources(t)
	if !*runMutants {
		return
	}
	binary := buildWith(t, sources)
	for _, m := range mutants {
		if m.symptom == "" { // a further change for the same fault
			continue
		}
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			run := exec.CommandContext(t.Context(), binary, "-test.run=TestLifetime", "-test.failfast", "-seeds=200", fmt.Sprint("-first=", *firstSeed))
			run.Env = append(os.Environ(), "SWARM_MUTANT="+m.name)
			out, err := run.CombinedOutput()
			found := regexp.MustCompile(`seed \d+ fails: (` + m.symptom + `): .*`).Find(out)
			if found == nil {
				t.Fatalf("got %v, want a problem of the kind %s:\n%.4000s", err, m.symptom, out)
			}
			t.Logf("%.200s", found)
		})
	}
}

// mutatedSources returns the changed and added files by their paths.
func mutatedSources(t *testing.T) map[string]string {
	sources := map[string]string{}
	for _, m := range mutants {
		path := filepath.Join("../..", m.file)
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

// buildWith builds this package's tests with other sources, and returns the binary's path.
func buildWith(t *testing.T, sources map[string]string) string {
	dir, replace := t.TempDir(), map[string]string{}
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for path, text := range sources {
		replace[path] = write(fmt.Sprint(len(replace), ".go"), []byte(text))
	}
	overlay, _ := json.Marshal(map[string]any{"Replace": replace})
	binary := filepath.Join(dir, "mutants.test")
	out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-tags=full", "-vet=off", "-overlay", write("overlay.json", overlay), "-o", binary).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return binary
}
