package arch

import (
	"go/ast"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"
)

// Only an optional package may register itself, so that a program links what it imports.
func TestInitSetsNoVariableOfAnotherPackage(t *testing.T) {
	registries := []string{"drivers", "exporters", "schedule"}
	for _, s := range load(t, root(t), "") {
		for _, file := range s.files {
			ast.Inspect(file, func(n ast.Node) bool {
				if f, ok := n.(*ast.FuncDecl); ok {
					return f.Name.Name == "init" && f.Recv == nil
				}
				assignment, ok := n.(*ast.AssignStmt)
				for i := 0; ok && i < len(assignment.Lhs); i++ {
					name, _, qualified := strings.Cut(types.ExprString(assignment.Lhs[i]), ".")
					imported := slices.ContainsFunc(s.imports(), func(p string) bool { return path.Base(p) == name })
					if qualified && imported && !slices.Contains(registries, name) {
						t.Errorf("%v: init sets a variable of package %s", s.fset.Position(n.Pos()), name)
					}
				}
				return true
			})
		}
	}
}

func TestInternalPackagesImportNoHigherLayer(t *testing.T) {
	layerOf := func(at string) int {
		layers := []string{"basics", "storage", "cluster", "entities", "operations", "workflows", "testing"}
		return slices.IndexFunc(layers, func(layer string) bool { return strings.HasPrefix(at, "internal/"+layer+"/") })
	}
	for _, s := range load(t, root(t), "internal") {
		if layerOf(s.at) < 0 {
			t.Errorf("package %q is in no layer", s.at)
		}
		for _, p := range s.imports() {
			if layerOf(strings.TrimPrefix(p, module+"/")) > layerOf(s.at) {
				t.Errorf("package %q imports %s, of a higher layer", s.at, p)
			}
		}
	}
}
