package arch

import (
	"errors"
	"go/ast"
	"go/importer"
	"go/scanner"
	"go/token"
	"go/types"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// A shape has the measures of one package that shape_test.go limits.
type shape struct {
	lines      int
	fields     map[string]int             // by struct type
	methods    map[string]int             // by struct type
	cycle      []string                   // the largest
	reaches    int                        // selectors through two pointers
	mutexFiles map[string]map[string]bool // by "Type.field"
}

// onlySync imports the packages that hold mutexes and pointers. The measures concern a package's own
// types, so they need no build of its other imports.
type onlySync struct{ std types.Importer }

func (i onlySync) Import(path string) (*types.Package, error) {
	if path == "sync" || path == "sync/atomic" {
		return i.std.Import(path)
	}
	return nil, errors.New("not needed")
}

// A checked package has the types of all expressions that need no other package.
type checked struct {
	pkg        *types.Package
	selections map[*ast.SelectorExpr]*types.Selection
}

func measure(t *testing.T, s *source) shape {
	t.Helper()
	std := importer.ForCompiler(token.NewFileSet(), "gc", exported(t))
	if _, err := std.Import("sync"); err != nil { // Without it, no mutex would be found.
		t.Fatal(err)
	}
	info := &types.Info{Selections: map[*ast.SelectorExpr]*types.Selection{}}
	pkg, _ := (&types.Config{Importer: onlySync{std}, Error: func(error) {}}).Check(s.at, s.fset, s.files, info)
	c := checked{pkg, info.Selections}
	m := shape{fields: map[string]int{}, methods: map[string]int{}, mutexFiles: map[string]map[string]bool{}}
	c.measureTypes(&m)
	for _, f := range s.files {
		name := s.fset.File(f.Pos()).Name()
		m.lines += linesOfCode(t, name)
		c.measureSelectors(&m, f, name)
	}
	return m
}

func (c checked) measureTypes(m *shape) {
	holds := map[string][]string{}
	for _, name := range c.pkg.Scope().Names() {
		switch o := c.pkg.Scope().Lookup(name).(type) {
		case *types.TypeName:
			named, isNamed := o.Type().(*types.Named)
			if !isNamed || c.structOf(named) != name {
				continue
			}
			fields := named.Underlying().(*types.Struct)
			m.fields[name] = fields.NumFields()
			m.methods[name] += named.NumMethods()
			for f := range fields.Fields() {
				holds[name] = append(holds[name], c.structsIn(f.Type())...)
			}
		case *types.Func:
			if o.Exported() || strings.HasPrefix(name, "new") {
				continue
			}
			for p := range o.Signature().Params().Variables() {
				if c.isOwnPointer(p.Type()) {
					m.methods[c.structOf(p.Type())]++
					break
				}
			}
		}
	}
	m.cycle = largestCycle(holds)
}

func (c checked) measureSelectors(m *shape, f *ast.File, file string) {
	for n := range ast.Preorder(f) {
		s, ok := n.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		if c.pointersIn(s.X) == 2 { // A longer chain contains exactly one such selector.
			m.reaches++
		}
		if sel := c.selections[s]; sel != nil && strings.HasSuffix(sel.Type().String(), "Mutex") {
			key := c.structOf(sel.Recv()) + "." + s.Sel.Name
			if m.mutexFiles[key] == nil {
				m.mutexFiles[key] = map[string]bool{}
			}
			m.mutexFiles[key][file] = true
		}
	}
}

// pointersIn counts the fields at the end of an expression that point to the package's structs.
func (c checked) pointersIn(e ast.Expr) int {
	s, _ := e.(*ast.SelectorExpr)
	if sel := c.selections[s]; sel != nil && sel.Kind() == types.FieldVal && c.isOwnPointer(sel.Type()) {
		return 1 + c.pointersIn(s.X)
	}
	return 0
}

func (c checked) isOwnPointer(t types.Type) bool {
	_, isPointer := t.(*types.Pointer)
	return isPointer && c.structOf(t) != ""
}

// structOf returns the name of the package's struct that t is or points to, or "".
func (c checked) structOf(t types.Type) string {
	if p, ok := types.Unalias(t).(*types.Pointer); ok {
		t = p.Elem()
	}
	if n, ok := types.Unalias(t).(*types.Named); ok && n.Obj().Pkg() == c.pkg {
		if _, ok := n.Underlying().(*types.Struct); ok {
			return n.Obj().Name()
		}
	}
	return ""
}

// structsIn returns the package's structs that a field of type t holds, also in a container.
func (c checked) structsIn(t types.Type) (names []string) {
	if name := c.structOf(t); name != "" {
		return []string{name}
	}
	switch t := types.Unalias(t).(type) {
	case *types.Map:
		return append(c.structsIn(t.Key()), c.structsIn(t.Elem())...)
	case *types.Pointer:
		return c.structsIn(t.Elem())
	case *types.Slice:
		return c.structsIn(t.Elem())
	case *types.Array:
		return c.structsIn(t.Elem())
	case *types.Named:
		for arg := range t.TypeArgs().Types() {
			names = append(names, c.structsIn(arg)...)
		}
	}
	return names
}

// largestCycle returns, sorted, the largest set of names that all reach each other.
func largestCycle(edges map[string][]string) (largest []string) {
	reaches := map[string]map[string]bool{}
	for from := range edges {
		seen := map[string]bool{}
		for queue := slices.Clone(edges[from]); len(queue) > 0; queue = queue[1:] {
			if !seen[queue[0]] {
				seen[queue[0]] = true
				queue = append(queue, edges[queue[0]]...)
			}
		}
		reaches[from] = seen
	}
	for _, from := range slices.Sorted(maps.Keys(edges)) {
		cycle := slices.DeleteFunc(slices.Sorted(maps.Keys(reaches[from])), func(to string) bool { return !reaches[to][from] })
		if len(cycle) > len(largest) {
			largest = cycle
		}
	}
	return largest
}

// linesOfCode counts the lines of a file on which a token other than a comment begins.
func linesOfCode(t *testing.T, name string) int {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	file := token.NewFileSet().AddFile(name, -1, len(text))
	var s scanner.Scanner
	s.Init(file, text, nil, 0)
	lines := map[int]bool{}
	for pos, tok, _ := s.Scan(); tok != token.EOF; pos, tok, _ = s.Scan() {
		lines[file.Line(pos)] = true
	}
	return len(lines)
}
