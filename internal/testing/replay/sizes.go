package replay

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
)

// sizesFile lists the constants that shrink with the seed in the tests of a package. Each line has a
// package's directory within the module, a constant, and its small values. A # begins a comment.
const sizesFile = "testdata/sizes.txt"

// withSizes adds to sources the files in which those constants have become variables.
func withSizes(sources map[string]string, moduleDir, packageDir string) (map[string]string, error) {
	all := map[string]string{}
	maps.Copy(all, sources)
	table, err := os.ReadFile(filepath.Join(packageDir, sizesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	for line := range strings.Lines(string(table)) {
		line, _, _ = strings.Cut(line, "#")
		switch fields := strings.Fields(line); len(fields) {
		case 0:
		case 1, 2:
			return nil, fmt.Errorf("%s: %q needs a package, a constant and a value", sizesFile, line)
		default:
			err = errors.Join(err, shrinkIn(all, filepath.Join(moduleDir, fields[0]), fields[1], fields[2:]))
		}
	}
	return all, err
}

// shrinkIn finds the file of a directory that declares a constant, and edits it in sources.
func shrinkIn(sources map[string]string, dir, name string, small []string) error {
	files, _ := filepath.Glob(filepath.Join(dir, "*.go")) // a bad pattern finds no constant
	for _, file := range files {
		text, err := read(sources, file)
		if err != nil {
			return err
		}
		if strings.HasSuffix(file, "_test.go") || !strings.Contains(text, name) {
			continue
		}
		if text, found := asVariable(text, name, small); found {
			sources[file] = text
			return nil
		}
	}
	return fmt.Errorf("%s: %s has no constant %s", sizesFile, dir, name)
}

// asVariable renames a file's constant, and declares a variable in its place. It keeps all line numbers.
func asVariable(text, name string, small []string) (_ string, found bool) {
	f, _ := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution) // the compiler reports errors
	for _, d := range f.Decls {
		group, ok := d.(*ast.GenDecl)
		if !ok || group.Tok != token.CONST {
			continue
		}
		for _, spec := range group.Specs {
			constant := spec.(*ast.ValueSpec).Names[0]
			if constant.Name != name {
				continue
			}
			afterPackage, afterName := f.Name.End()-1, constant.End()-1
			imports := fmt.Sprintf(`; import %sSeed "github.com/troupe-go/troupe/internal/testing/replay/seed"`, name)
			variable := fmt.Sprintf("\nvar %[1]s = %[1]sSeed.Size(\"%[2]s.%[1]s\", %[1]sUsual, %[3]s)\n", name, f.Name.Name, strings.Join(small, ", "))
			return text[:afterPackage] + imports + text[afterPackage:afterName] + "Usual" + text[afterName:] + variable, true
		}
	}
	return "", false
}
