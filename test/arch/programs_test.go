package arch

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

// A program is a code block of a guide with a whole package main. If the comment above it names
// a test file, main is an Example of that file, and each other declaration is copied from the same
// package's tests. That package's test binary checks the output, so no program has to be linked.
var program = regexp.MustCompile("(?s)<!-- (\\S+\\.go) -->\n```go\n((?://[^\n]*\n)*package main\n.*?)```")

// showsPrograms reports whether the programs of a page are compiled.
func showsPrograms(page string) bool {
	return path.Dir(page) == "docs/guides" || path.Dir(page) == "docs/reference"
}

func TestGuidesOpenWithAProgram(t *testing.T) {
	withoutAPI := []string{"coming-from-akka.md", "concepts.md", "recipes.md"}
	for page, text := range sources(t, ".md") {
		if path.Dir(page) != "docs/guides" || slices.Contains(withoutAPI, path.Base(page)) {
			continue
		}
		at := program.FindStringIndex(text)
		if at == nil || strings.Contains(text[:at[0]], "```") {
			t.Errorf("%s: the first code block is not a whole program", page)
		}
	}
}

func TestTheManualsProgramsCompileAndMatchTheirSources(t *testing.T) {
	tier.Need(t, tier.Full)
	code, fset := sources(t, ".go"), token.NewFileSet()
	var programs []*ast.File
	for page, text := range sources(t, ".md") {
		if !showsPrograms(page) {
			continue
		}
		for _, m := range program.FindAllStringSubmatch(text, -1) {
			if !strings.HasSuffix(m[1], "_test.go") {
				if m[2] != code[m[1]] {
					t.Errorf("%s: the program differs from %s", page, m[1])
				}
				continue
			}
			f, err := parser.ParseFile(fset, "the program in "+page, m[2], parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			programs = append(programs, f)
			if err := matchExample(t, m[2], m[1], code); err != nil {
				t.Errorf("%s differs from %s: %v", page, m[1], err)
			}
		}
	}
	exports, err := listExports((&source{files: programs}).imports())
	if err != nil {
		t.Fatal(err)
	}
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", lookupIn(exports))}
	for _, f := range programs {
		if _, err := config.Check("main", fset, []*ast.File{f}, nil); err != nil {
			t.Error(err)
		}
	}
}

func TestAProgramThatDiffersFromItsExampleIsFound(t *testing.T) {
	const example = `package p_test

import _ "driver"

type T int

func (T) String() string { return "a" }

func Example() {
	fmt.Println(T(0))
	// Output: a
}
`
	code := map[string]string{"p/example_test.go": example}
	shown := strings.NewReplacer("p_test", "main", "Example", "main").Replace(example)
	if err := matchExample(t, shown, "p/example_test.go", code); err != nil {
		t.Fatal(err)
	}
	for old, changed := range map[string]string{
		"Output: a": "Output: b", "T int": "T uint", "func (T)": "// func (T)", "import": "// import", "func main": "func Example",
	} {
		if matchExample(t, strings.Replace(shown, old, changed, 1), "p/example_test.go", code) == nil {
			t.Errorf("the change from %q to %q was accepted", old, changed)
		}
	}
}

var (
	exampleName = regexp.MustCompile(`^func Example\w*`)
	receiver    = regexp.MustCompile(`^func \((?:\w+ )?\*?(\w+)`)
	blankImport = regexp.MustCompile(`_ "\S+"`)
)

// matchExample checks that shown has the code of an Example in file. That includes the blank imports
// and its types' methods, without which it could compile and behave differently.
func matchExample(t *testing.T, shown, file string, code map[string]string) error {
	t.Helper()
	var originals []string
	for name, text := range code {
		if path.Dir(name) != path.Dir(file) || !strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, d := range declarations(t, text) {
			// An Example runs only if it states its output. One that calls app.Main would never return.
			if name == file && (strings.Contains(d, "// Output:") || strings.Contains(d, "app.Main(")) {
				d = exampleName.ReplaceAllString(d, "func main")
			}
			originals = append(originals, d)
		}
	}
	for _, d := range declarations(t, shown) {
		if !slices.Contains(originals, d) {
			return fmt.Errorf("this declaration is missing or has changed:\n%s", d)
		}
	}
	required := append(blankImport.FindAllString(code[file], -1), "\nfunc main() {")
	for _, d := range declarations(t, code[file]) {
		if m := receiver.FindStringSubmatch(d); m != nil && strings.Contains(shown, "\ntype "+m[1]+" ") {
			required = append(required, "\n"+d)
		}
	}
	uncommented := regexp.MustCompile(`(?m)^//.*`).ReplaceAllString(shown, "")
	for _, text := range required {
		if !strings.Contains(uncommented, text) {
			return fmt.Errorf("the program lacks %s", text)
		}
	}
	return nil
}

// declarations returns the text of a file's top-level declarations, apart from its imports.
func declarations(t *testing.T, text string) (found []string) {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range f.Decls {
		if s := text[d.Pos()-f.FileStart : d.End()-f.FileStart]; !strings.HasPrefix(s, "import") {
			found = append(found, s)
		}
	}
	return found
}
