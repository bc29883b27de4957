// Package inventory lists the repository's tests from their source, with the build tag and the groups
// of package tier that each needs.
package inventory

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A Test is a test, an example or a fuzz target.
type Test struct {
	Package, Name string   // the package is relative to the repository, such as "./store"
	Tag           string   // its build tag, other than full
	Full          bool     // its file needs the tag full
	Needs         []string // the groups and make targets that it or the helpers in its package ask for
	OtherModule   bool     // "./..." leaves it out
}

// Read returns the tests of a repository, except those of the tools, which the Makefile tests when it builds them.
func Read(repository fs.FS) (tests []Test, _ error) {
	packages := map[string][]declaration{}
	var modules []string
	err := fs.WalkDir(repository, ".", func(file string, d fs.DirEntry, err error) error {
		pkg := strings.TrimSuffix("./"+path.Dir(file), "/.")
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || slices.Contains([]string{".git", "bin", "test/tools", "cmd/troupevet"}, file)):
			return fs.SkipDir
		case d.Name() == "go.mod" && pkg != ".":
			modules = append(modules, pkg+"/")
		case strings.HasSuffix(file, "_test.go"):
			found, err := readDeclarations(repository, file)
			packages[pkg] = append(packages[pkg], found...)
			return err
		}
		return nil
	})
	for pkg, all := range packages {
		other := slices.ContainsFunc(modules, func(module string) bool { return strings.HasPrefix(pkg+"/", module) })
		for _, t := range testsAmong(all) {
			t.Package, t.OtherModule = pkg, other
			tests = append(tests, t)
		}
	}
	return tests, err
}

var testFunction = regexp.MustCompile(`^func (Test|Example|Fuzz)`)

// testsAmong follows identifiers by name alone, so a test may get a need too many.
func testsAmong(all []declaration) (tests []Test) {
	needs, uses := map[string][]string{}, map[string][]string{}
	for _, d := range all {
		uses[d.name] = append(uses[d.name], d.uses...)
		needs[d.name] = append(needs[d.name], d.needs()...)
	}
	for _, d := range all {
		if !testFunction.MatchString(d.text) || d.name == "TestMain" {
			continue
		}
		found := Test{Name: d.name, Tag: d.tag, Full: d.full}
		if d.full {
			found.Needs = []string{"full"}
		}
		for reached, i := []string{d.name}, 0; i < len(reached); i++ {
			found.Needs = append(found.Needs, needs[reached[i]]...)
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
