package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/types/typeutil"
)

// A source is an index of one package. It knows which values a variable may get, but not in which order.
type source struct {
	*types.Info
	files   *token.FileSet
	bodies  map[*types.Func]*ast.BlockStmt
	values  map[types.Object][]ast.Expr // what a variable is assigned, a parameter is passed, or a function returns
	ignored map[line]bool
}

type line struct {
	file   string
	number int
}

func (l line) String() string { return fmt.Sprint(filepath.Base(l.file), ":", l.number) }

func newSource(pass *analysis.Pass) *source {
	s := &source{pass.TypesInfo, pass.Fset, map[*types.Func]*ast.BlockStmt{}, map[types.Object][]ast.Expr{}, map[line]bool{}}
	for _, file := range pass.Files {
		for n := range ast.Preorder(file) {
			s.index(n)
		}
		s.indexComments(file)
	}
	for _, file := range pass.Files {
		each(file, s.indexArguments)
	}
	return s
}

// each calls f for all nodes of one type within a node.
func each[N ast.Node](within ast.Node, f func(N)) {
	for n := range ast.Preorder(within) {
		if n, ok := n.(N); ok {
			f(n)
		}
	}
}

func (s *source) index(n ast.Node) {
	switch n := n.(type) {
	case *ast.FuncDecl:
		if f, ok := s.Defs[n.Name].(*types.Func); ok && n.Body != nil {
			s.bodies[f] = n.Body
			for _, statement := range n.Body.List {
				if r, returns := statement.(*ast.ReturnStmt); returns {
					s.assign(f, r.Results, 0)
				}
			}
		}
	case *ast.AssignStmt:
		for i, target := range n.Lhs {
			s.assign(s.object(target), n.Rhs, i)
		}
	case *ast.ValueSpec:
		for i, name := range n.Names {
			s.assign(s.object(name), n.Values, i)
		}
	}
}

func (s *source) assign(to types.Object, values []ast.Expr, i int) {
	if to != nil && len(values) > 0 {
		s.values[to] = append(s.values[to], values[min(i, len(values)-1)])
	}
}

func (s *source) indexArguments(call *ast.CallExpr) {
	var parameters *types.Tuple
	if literal, ok := s.resolve(call.Fun).(*ast.FuncLit); ok {
		parameters = s.TypeOf(literal).(*types.Signature).Params()
	} else if f := s.function(call.Fun); s.bodies[f] != nil {
		parameters = f.Signature().Params()
	}
	for i := 0; i < len(call.Args) && parameters.Len() > 0; i++ {
		s.assign(parameters.At(min(i, parameters.Len()-1)), call.Args, i)
	}
}

func (s *source) indexComments(file *ast.File) {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if !strings.HasPrefix(comment.Text, "//troupevet:ignore") {
				continue
			}
			at, alone := s.lineOf(comment), true
			each(file, func(n ast.Node) { alone = alone && (n.Pos() >= comment.Pos() || s.lineOf(n) != at) })
			if alone {
				at.number++
			}
			s.ignored[at] = true
		}
	}
}

func (s *source) lineOf(n ast.Node) line {
	p := s.files.Position(n.Pos())
	return line{p.Filename, p.Line}
}

// object returns what an identifier refers to, and nil for any other expression.
func (s *source) object(e ast.Expr) types.Object {
	if name, ok := ast.Unparen(e).(*ast.Ident); ok {
		return s.ObjectOf(name)
	}
	return nil
}

// resolve replaces a variable by the first value that it is assigned.
func (s *source) resolve(e ast.Expr) ast.Expr {
	if v, ok := s.object(e).(*types.Var); ok && v.Kind() != types.ParamVar && len(s.values[v]) > 0 {
		e = s.values[v][0]
	}
	return ast.Unparen(e)
}

// function returns the declared function or method that an expression stands for, or nil.
func (s *source) function(e ast.Expr) *types.Func {
	if f, ok := typeutil.Callee(s.Info, &ast.CallExpr{Fun: s.resolve(e)}).(*types.Func); ok {
		return f.Origin()
	}
	return nil
}

func (s *source) callee(call *ast.CallExpr) string { return nameOf(s.function(call.Fun)) }

// body returns the body of a function of this package, or nil.
func (s *source) body(function ast.Expr) *ast.BlockStmt {
	if literal, ok := s.resolve(function).(*ast.FuncLit); ok {
		return literal.Body
	}
	if call, ok := s.resolve(function).(*ast.CallExpr); ok && s.callee(call) == entityPkg+".NeedsCaller" {
		return s.body(call.Args[0])
	}
	return s.bodies[s.function(function)]
}

// operand returns x for x.f, x[i], *x and (x), and otherwise nil.
func operand(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.SelectorExpr:
		return e.X
	case *ast.IndexExpr:
		return e.X
	case *ast.StarExpr:
		return e.X
	case *ast.ParenExpr:
		return e.X
	}
	return nil
}

// root returns x for an expression such as x.f[i].g.
func root(e ast.Expr) ast.Expr {
	for operand(e) != nil {
		e = operand(e)
	}
	return e
}

// reaches searches the expressions that next leads to from start, and reports whether it has found one.
func reaches(start ast.Expr, next func(ast.Expr) (found bool, more []ast.Expr)) bool {
	seen := map[ast.Expr]bool{}
	for queue := []ast.Expr{start}; len(queue) > 0; queue = queue[1:] {
		if seen[queue[0]] {
			continue
		}
		seen[queue[0]] = true
		found, more := next(queue[0])
		if found {
			return true
		}
		queue = append(queue, more...)
	}
	return false
}

// fromGet reports whether an expression is a result of workflow.Get, or a part of one.
func (s *source) fromGet(e ast.Expr) bool {
	return reaches(e, func(e ast.Expr) (bool, []ast.Expr) {
		if call, ok := root(e).(*ast.CallExpr); ok {
			return s.callee(call) == workflowPkg+".Get", s.values[s.function(call.Fun)]
		}
		return false, s.values[s.object(root(e))]
	})
}

// dependsOn reports whether an expression is computed from one of the variables.
func (s *source) dependsOn(e ast.Expr, variables []types.Object) bool {
	return s.computedFrom(e, func(v *types.Var) bool { return slices.Contains(variables, types.Object(v)) })
}

// computedFrom reports whether an expression is computed from a variable that matches.
func (s *source) computedFrom(e ast.Expr, matches func(*types.Var) bool) bool {
	return reaches(e, func(e ast.Expr) (found bool, more []ast.Expr) {
		each(e, func(name *ast.Ident) {
			if v, ok := s.ObjectOf(name).(*types.Var); ok {
				found = found || matches(v)
				more = append(more, s.values[v]...)
			}
		})
		return found, more
	})
}

// isStep reports whether the argument of a call is a function that runs as a step. That includes one without
// a context which is passed to the application's own wrapper of workflow.Step.
func (s *source) isStep(call *ast.CallExpr, argument ast.Expr) bool {
	body := s.body(argument)
	if body == nil || isWorkflowCode(s.TypeOf(argument)) {
		return false
	}
	wraps := isWorkflowCode(s.TypeOf(call.Fun)) || s.callee(call) == undoStep || s.hasSteps(s.body(call.Fun))
	return wraps && !s.hasSteps(body)
}

// hasSteps reports whether a body, which may be nil, passes on a workflow.Ctx.
func (s *source) hasSteps(body *ast.BlockStmt) (found bool) {
	if body != nil {
		each(body, func(call *ast.CallExpr) {
			onlyReads := s.callee(call) == workflowPkg+".Get" || s.callee(call) == undoOutcome
			found = found || isWorkflowCode(s.TypeOf(call.Fun)) && !onlyReads
		})
	}
	return found
}
