package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A declaration is a function or a variable of a test file.
type declaration struct {
	name, tag, text string
	uses            []string // identifiers
	full            bool     // its file needs that tag
}

func declarations(t *testing.T, file string) (all []declaration) {
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	f, err := parser.ParseFile(token.NewFileSet(), file, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	constraint := regexp.MustCompile(`(?m)^//go:build .*`).FindString(string(source[:f.Package]))
	full := regexp.MustCompile(fullConstraint).MatchString(constraint)
	tag := strings.TrimSpace(regexp.MustCompile(fullConstraint+`|//go:build|&&|!\w+|\b(unix|linux)\b`).ReplaceAllString(constraint, ""))
	add := func(name *ast.Ident, node ast.Node) {
		d := declaration{name: name.Name, tag: tag, full: full, text: string(source[node.Pos()-1 : node.End()-1])}
		for n := range ast.Preorder(node) {
			if id, ok := n.(*ast.Ident); ok {
				d.uses = append(d.uses, id.Name)
			}
		}
		all = append(all, d)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			add(n.Name, n)
		case *ast.ValueSpec:
			add(n.Names[0], n)
		default:
			return true
		}
		return false
	})
	return all
}

// A test is a test function, with the groups and the make targets that it or its helpers ask for.
type test struct {
	pkg, name, tag string
	needs          []string
}

var need = regexp.MustCompile(`tier\.(Full|Faults|Long|Size|Short|Postgres|Browser|Processes|Chromium|Program)\b|(pgtest)\.|Skip\("[^"]*(make [\w-]+)`)

func testsOf(pkg string, all []declaration) (tests []test) {
	aliases := strings.NewReplacer("size", "long", "short", "long", "chromium", "browser", "program", "processes", "pgtest", "postgres")
	needs, uses := map[string][]string{}, map[string][]string{}
	for _, d := range all {
		uses[d.name] = append(uses[d.name], d.uses...)
		if !strings.Contains(d.text, "tier.") && !strings.Contains(d.text, "pgtest.") && !strings.Contains(d.text, "Skip(") {
			continue // spares most of the time
		}
		for _, m := range need.FindAllStringSubmatch(d.text, -1) {
			needs[d.name] = append(needs[d.name], aliases.Replace(strings.ToLower(m[1]+m[2]))+m[3])
		}
	}
	isTest := regexp.MustCompile(`^func (Test|Example|Fuzz)`)
	for _, d := range all {
		if !isTest.MatchString(d.text) || d.name == "TestMain" {
			continue
		}
		found := test{pkg: pkg, name: d.name, tag: d.tag}
		if d.full && strings.HasPrefix(d.name, "Example") {
			found.needs = []string{"a file without a tag"}
		} else if d.full {
			found.needs = []string{"full"}
		}
		for reached, i := []string{d.name}, 0; i < len(reached); i++ {
			found.needs = append(found.needs, needs[reached[i]]...)
			for _, name := range uses[reached[i]] {
				if uses[name] != nil && !slices.Contains(reached, name) {
					reached = append(reached, name)
				}
			}
		}
		tests = append(tests, found)
	}
	return tests
}

// selects reports whether a step runs the test, or some of its subtests.
func (s step) selects(t test, inRootModule bool) bool {
	if s.tag != t.tag || !matches(s.packages, t.pkg) || s.packages == "./..." && !inRootModule {
		return false
	}
	run, _, _ := strings.Cut(s.run, "/")
	skipped := s.skip != "" && !strings.Contains(s.skip, "/") && regexp.MustCompile(s.skip).MatchString(t.name)
	return !skipped && regexp.MustCompile(run).MatchString(t.name)
}

// lacks returns what no step gives the test.
func (t test) lacks(inRootModule bool) []string {
	needs := append([]string{"any step"}, t.needs...)
	if strings.HasPrefix(t.name, "Fuzz") {
		needs = append(needs, "fuzzing")
	}
	if inRootModule && t.tag == "" {
		needs = append(needs, "race")
	}
	for _, s := range steps {
		if !s.selects(t, inRootModule) {
			continue
		}
		given := append(strings.Split(s.groups, ","), "any step", "make "+s.name)
		switch {
		case s.runner == ".ci/race": // it has -short, and leaves some packages out
			given = []string{"race"}
		case strings.HasPrefix(s.script, ".ci/fuzz"):
			given = []string{"fuzzing"}
		case s.tag == acceptance:
			given = append(given, "postgres", "browser", "processes", "faults", "full")
		}
		needs = slices.DeleteFunc(needs, func(n string) bool { return slices.Contains(given, n) })
	}
	return needs
}

func TestEveryTestBelongsToATier(t *testing.T) {
	t.Chdir("../..")
	packages, otherModules := map[string][]declaration{}, ""
	err := filepath.WalkDir(".", func(file string, d fs.DirEntry, err error) error {
		pkg := strings.TrimSuffix("./"+filepath.ToSlash(filepath.Dir(file)), "/.")
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || file == ".git" || file == "bin"):
			return fs.SkipDir
		case filepath.ToSlash(file) == "test/tools", filepath.ToSlash(file) == "cmd/troupevet": // the Makefile tests the tools when it builds them
			return fs.SkipDir
		case d.Name() == "go.mod" && pkg != ".":
			otherModules += " " + pkg + "/..."
		case strings.HasSuffix(file, "_test.go"):
			packages[pkg] = append(packages[pkg], declarations(t, file)...)
		}
		return nil
	})
	if err != nil || len(packages) < 100 {
		t.Fatalf("found %d packages: %v", len(packages), err)
	}
	for pkg, all := range packages {
		for _, test := range testsOf(pkg, all) {
			if missing := test.lacks(!matches(otherModules, pkg)); len(missing) > 0 {
				t.Errorf("%s of %s lacks %q: add it to test/ci/steps.go", test.name, pkg, missing)
			}
		}
	}
}

func TestATestWithoutATierIsFound(t *testing.T) {
	for file, want := range map[string]string{"tag": "any step", "group": "faults", "target": "make other", "example": "a file without a tag"} {
		tests := testsOf("./entity", declarations(t, "testdata/"+file+".go"))
		if got := tests[0].lacks(true); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: it lacks %q, want %q", file, got, want)
		}
	}
	if got := (test{pkg: "./new", name: "TestNew"}).lacks(false); len(got) == 0 {
		t.Error("a test in a new module lacks nothing")
	}
}
