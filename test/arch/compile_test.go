package arch

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/compiletest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

// The archive's size stands in for the compiler's time, because it does not depend on the machine.
func TestAnApplicationsPackageCompilesLittleOfTroupe(t *testing.T) {
	tier.Need(t, tier.Processes)
	for dir, limit := range map[string]int64{
		"testdata/compile/small": 2_500_000,
		"testdata/compile/large": 10_400_000,
		"examples/quickstart":    3_300_000,

		"testdata/compile/onemessage": 9_000_000,

		"internal/workflows/control": 5_000_000,
		"internal/workflows/runhook": 3_200_000,
		"deliver":                    2_400_000,
	} {
		cost, err := compiletest.Measure(t.Context(), root(t), filepath.Join(root(t), dir))
		if err != nil {
			t.Fatal(err)
		}
		if cost.Archive > limit {
			t.Errorf("%s compiles into %d bytes, want at most %d: a field, a signature or a generic function of the API "+
				"reaches more generic code; see docs/design/foundations.md", dir, cost.Archive, limit)
		}
	}
}

func TestTheLinkerCanDropUnusedMethods(t *testing.T) {
	tier.Need(t, tier.Processes)
	build := exec.CommandContext(t.Context(), "go", "build", "-o", os.DevNull, "-ldflags=-w -dumpdep", "./examples/quickstart")
	build.Dir = root(t)
	references, err := build.CombinedOutput()
	if err != nil || !bytes.Contains(references, []byte("main.main -> ")) {
		t.Fatalf("the linker has listed no references: %v\n%.2000s", err, references)
	}
	for line := range bytes.Lines(references) {
		if bytes.Contains(line, []byte("<ReflectMethod>")) {
			t.Fatalf("a method is looked up by a variable name; see docs/design/foundations.md:\n%s", line)
		}
	}
}
