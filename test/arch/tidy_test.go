package arch

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

// goList returns the words that a template prints for some packages and all that they import.
func goList(t *testing.T, template string, packages ...string) []string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list", "-deps", "-tags", "acceptance", "-f", template}, packages...)...)
	cmd.Dir = root(t)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	return slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
}

// `go mod tidy` downloads what the tests of each imported package import.
func TestOurTestsAddNoModuleToTheREADMEsProgram(t *testing.T) {
	tier.Need(t, tier.Full)
	const (
		program     = module + "/examples/quickstart"
		modules     = `{{with .Module}}{{.Path}}{{end}}`
		testImports = `{{if and .Module .Module.Main .DepOnly}}{{join .TestImports " "}} {{join .XTestImports " "}}{{end}}`
	)
	linked := goList(t, modules, program)
	for _, m := range goList(t, modules, goList(t, testImports, program)...) {
		if !slices.Contains(linked, m) {
			t.Errorf("only our tests need %s: move those that import it to a package internal/e2e", m)
		}
	}
}
