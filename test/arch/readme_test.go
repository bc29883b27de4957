package arch

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTheReadmeShowsAProgramThatRuns compares the README's code block with the
// example that it names.
func TestTheReadmeShowsAProgramThatRuns(t *testing.T) {
	const at = "examples/quickstart/main.go"
	program, err := os.ReadFile(filepath.Join(root(t), at))
	if err != nil {
		t.Fatal(err)
	}
	readme, err := os.ReadFile(filepath.Join(root(t), "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	mark := "<!-- " + at + " -->\n```go\n"
	_, rest, ok := strings.Cut(string(readme), mark)
	if !ok {
		t.Fatalf("README.md has no code block after %q", mark)
	}
	shown, _, _ := strings.Cut(rest, "```\n")
	if shown == string(program) {
		return
	}
	want := strings.Split(string(program), "\n")
	for i, line := range strings.Split(shown, "\n") {
		if i >= len(want) || line != want[i] {
			t.Fatalf("README.md differs from %s in line %d of it: got %q; copy the program there", at, i+1, line)
		}
	}
	t.Fatalf("README.md shows only the beginning of %s: copy the program there", at)
}

func TestTheMainFunctionsOfTheIntroductionAreShort(t *testing.T) {
	code := sources(t, "main.go")
	for _, at := range []string{"examples/quickstart/main.go", "examples/tutorial/main.go"} {
		_, body, found := strings.Cut(code[at], "\nfunc main() {")
		if lines := strings.Count(body, "\n"); !found || lines > 20 {
			t.Errorf("main has %d lines in %s; want at most 20", lines, at)
		}
	}
}

func TestTheIndexListsEveryPage(t *testing.T) {
	pages := sources(t, ".md")
	for page := range pages {
		dir := "docs/"
		if strings.HasPrefix(page, "docs/design/") && page != "docs/design/README.md" {
			dir = "docs/design/"
		}
		name, ok := strings.CutPrefix(page, dir)
		if ok && name != "README.md" && !strings.Contains(pages[dir+"README.md"], "("+name+")") {
			t.Errorf("%sREADME.md has no link to %s", dir, name)
		}
	}
}
