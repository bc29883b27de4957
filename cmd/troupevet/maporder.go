package main

import (
	"go/ast"
	"go/types"
	"slices"
)

// An orderFinder finds the values of a package that have the order of a map, or that of parallel branches.
type orderFinder struct {
	*source
	collected map[types.Object]bool // the slices that are appended to in a loop over a map
	shared    map[types.Object]bool // the slices that are appended to in a branch, and declared outside it
	sorted    map[types.Object]bool
}

func newOrderFinder(s *source, files []*ast.File) *orderFinder {
	o := &orderFinder{s, map[types.Object]bool{}, map[types.Object]bool{}, map[types.Object]bool{}}
	for _, file := range files {
		each(file, func(call *ast.CallExpr) {
			if len(call.Args) > 0 && sorting.MatchString(s.callee(call)) {
				each(call.Args[0], func(name *ast.Ident) { o.sorted[s.ObjectOf(name)] = true })
			}
			if name := s.callee(call); name == workflowPkg+".Go" || name == workflowPkg+".Each" {
				o.noteAppends(s.resolve(call.Args[len(call.Args)-1]), o.shared)
			}
		})
		each(file, func(loop *ast.RangeStmt) {
			if o.unordered(loop.X) {
				o.noteAppends(loop, o.collected)
			}
		})
	}
	return o
}

// noteAppends adds the slices that are declared before a node, and appended to within it, to a set.
func (o *orderFinder) noteAppends(within ast.Node, set map[types.Object]bool) {
	each(within, func(call *ast.CallExpr) {
		if o.object(call.Fun) != types.Universe.Lookup("append") {
			return
		}
		if slice := o.object(call.Args[0]); slice != nil && slice.Pos() < within.Pos() {
			set[slice] = true
		}
	})
}

// sharedIn returns the unsorted slices in an expression that branches have appended to.
func (o *orderFinder) sharedIn(e ast.Expr) (names []*ast.Ident) {
	ast.Inspect(e, func(n ast.Node) (descend bool) {
		if name, ok := n.(*ast.Ident); ok && o.shared[o.object(name)] && !o.sorted[o.object(name)] {
			names = append(names, name)
		}
		call, isCall := n.(*ast.CallExpr)
		return !isCall || !ignoresOrder.MatchString(types.ExprString(call.Fun))
	})
	return names
}

// unordered reports whether an expression is a map, or has the order of one.
func (o *orderFinder) unordered(e ast.Expr) bool {
	return reaches(e, func(e ast.Expr) (bool, []ast.Expr) {
		_, isMap := o.TypeOf(e).Underlying().(*types.Map)
		call, isCall := e.(*ast.CallExpr)
		switch {
		case isMap || isCall && mapOrder.MatchString(o.callee(call)):
			return true, nil
		case isCall && keepsOrder.MatchString(o.callee(call)):
			return false, call.Args[len(call.Args)-1:]
		case isCall:
			return false, o.values[o.function(call.Fun)]
		case o.sorted[o.object(e)]:
			return false, nil
		}
		return o.collected[o.object(e)], o.values[o.object(e)]
	})
}

// stepsWithoutKey returns the steps in a loop over a map whose names do not depend on the entry.
func (o *orderFinder) stepsWithoutKey(loop *ast.RangeStmt) (steps []*ast.CallExpr) {
	if !o.unordered(loop.X) || !o.isInWorkflow(loop) {
		return nil
	}
	entry := []types.Object{o.object(loop.Value), o.object(loop.Key)}
	if _, isSlice := o.TypeOf(loop.X).Underlying().(*types.Slice); isSlice { // its key is only an index
		entry[1] = o.object(loop.X)
	}
	hasKey := func(name ast.Expr) bool { return o.dependsOn(name, entry) }
	bodies := []*ast.BlockStmt{loop.Body}
	for i := 0; i < len(bodies); i++ {
		ast.Inspect(bodies[i], func(n ast.Node) (descend bool) {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			helper := o.body(call.Fun)
			if o.hasSteps(helper) && !slices.Contains(bodies, helper) {
				bodies = append(bodies, helper)
			}
			if names := o.names(call); helper == nil && len(names) > 0 && !slices.ContainsFunc(names, hasKey) {
				steps = append(steps, call)
			}
			return o.callee(call) != workflowPkg+".Each" // its name is a prefix of those inside it
		})
	}
	return steps
}

// isInWorkflow reports whether a loop uses a workflow.Ctx from outside. A loop that declares workflows does not.
func (o *orderFinder) isInWorkflow(loop *ast.RangeStmt) (found bool) {
	usesOuterCtx := func(within ast.Node) {
		each(within, func(name *ast.Ident) {
			v, ok := o.Uses[name].(*types.Var)
			found = found || ok && typeName(v.Type()) == workflowPkg+".Ctx" && !declares(within, v) && !declares(loop, v)
		})
	}
	usesOuterCtx(loop)
	each(loop.Body, func(call *ast.CallExpr) {
		if closure, ok := o.resolve(call.Fun).(*ast.FuncLit); ok {
			usesOuterCtx(closure)
		}
	})
	return found
}

// names returns the arguments that may name the step of a call.
func (o *orderFinder) names(call *ast.CallExpr) []ast.Expr {
	f := o.function(call.Fun)
	switch name := nameOf(f); {
	case name == workflowPkg+".Ctx.OnFailure" || name == workflowPkg+".Ctx.Finally":
		return call.Args[:1]
	case f == nil || !isWorkflowCode(f.Type()):
		return nil
	case !isLibrary(f.Pkg()):
		return append([]ast.Expr{call.Fun}, call.Args...)
	case len(call.Args) > 1 && f.Signature().Params().Len() > 1 && f.Signature().Params().At(1).Name() == "name":
		return call.Args[1:2]
	}
	return nil
}
