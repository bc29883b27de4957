package arch

import (
	"go/ast"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The limits on compiled size cover only what the samples use. This covers all of package entity;
// its file hidden.go gives the reasons.
func TestEntityHidesItsRuntime(t *testing.T) {
	s, hiding := load(t, root(t), "entity")[0], 0
	for _, f := range s.files {
		isHiddenGo := filepath.Base(s.fset.File(f.Pos()).Name()) == "hidden.go"
		for _, d := range f.Decls {
			if !usesRuntime(f, d) {
				continue
			}
			hiding++
			switch d := d.(type) {
			case *ast.FuncDecl:
				if isGeneric(d) || !isHiddenGo && !isNeverInlined(d) {
					t.Errorf("%v: %s uses the runtime, so it must not be generic, and needs go:noinline", s.fset.Position(d.Pos()), d.Name)
				}
				if d.Recv != nil && usesRuntime(f, d.Type) {
					t.Errorf("%v: the signature of the method %s names a type of the runtime", s.fset.Position(d.Pos()), d.Name)
				}
			case *ast.GenDecl:
				if d.Tok != token.CONST {
					t.Errorf("%v: a type or a variable names the runtime; hold a spec.Handle instead", s.fset.Position(d.Pos()))
				}
			}
		}
	}
	if hiding == 0 {
		t.Error("no declaration of package entity uses its runtime")
	}
}

// usesRuntime reports whether code of package entity calls a conversion of hidden.go, or names
// anything of its parts that reaches large generic types.
func usesRuntime(f *ast.File, code ast.Node) bool {
	plainParts := []string{"entity", "callerr", "callers", "spec"}
	imported := localNames(f)
	for n := range ast.Preorder(code) {
		switch n := n.(type) {
		case *ast.CallExpr:
			if name := identName(n.Fun); strings.HasPrefix(name, "reveal") || name == "hideClient" {
				return true
			}
		case *ast.SelectorExpr:
			part, isPart := strings.CutPrefix(imported[identName(n.X)], module+"/entity/internal/")
			isDeclaration := part == "spec" && slices.Contains([]string{"Type", "Method", "Push", "Bound"}, n.Sel.Name)
			if isPart && n.Sel.IsExported() && !slices.Contains(plainParts, part) || isDeclaration { // a variable may have the name of a part
				return true
			}
		}
	}
	return false
}

func isGeneric(f *ast.FuncDecl) bool {
	if f.Recv == nil {
		return f.Type.TypeParams != nil
	}
	for n := range ast.Preorder(f.Recv) {
		switch n.(type) {
		case *ast.IndexExpr, *ast.IndexListExpr:
			return true
		}
	}
	return false
}

func isNeverInlined(f *ast.FuncDecl) bool {
	return f.Doc != nil && slices.ContainsFunc(f.Doc.List, func(c *ast.Comment) bool { return c.Text == "//go:noinline" })
}
