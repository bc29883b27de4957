package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// This file finds the named results that do not have the expected value when an undo reads them. An
// undo runs after its function has returned. Reading the function's variables is correct otherwise,
// so the rule needs the return statement that spoils the value.

// A closureUndo is a call of Undo or OnFailure with a function literal, which can capture variables.
type closureUndo struct {
	call *ast.CallExpr
	*ast.FuncLit
}

// checkUndoVariables takes a function of a workflow, and its body.
func (c *checker) checkUndoVariables(function ast.Node, body *ast.BlockStmt) {
	var undos []closureUndo
	each(body, func(call *ast.CallExpr) {
		runsAfterFailure := c.callee(call) == undoMethod || c.callee(call) == workflowPkg+".Ctx.OnFailure"
		if !runsAfterFailure || len(call.Args) != 2 {
			return
		}
		undo := call.Args[1]
		if step := c.undoStepOf(call); step != nil {
			undo = step.Args[1]
		}
		if literal, ok := c.resolve(undo).(*ast.FuncLit); ok {
			undos = append(undos, closureUndo{call, literal})
		}
	})
	for _, undo := range undos {
		for _, read := range c.capturedReads(function, undo.FuncLit) {
			v := c.object(root(read)).(*types.Var)
			if at := c.overwritingReturn(body, undo.call, read); at != nil {
				c.reportf(read, "the undo reads the named result %s, which the return at %s overwrites; use an ordinary variable, or get the step's result from workflow.UndoOutcome", v.Name(), c.lineOf(at))
			}
		}
	}
}

// capturedReads returns the expressions, such as x or x.f, with which an undo reads its function's variables
// before it has assigned them itself. It leaves out what the undo only logs.
func (c *checker) capturedReads(function ast.Node, undo *ast.FuncLit) (reads []ast.Expr) {
	var assigned []ast.Expr
	var visit func(ast.Node) (descend bool)
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			before := len(reads)
			for _, value := range n.Rhs {
				ast.Inspect(value, visit)
			}
			// An update such as x = x + 1 neither uses the old value for anything else nor replaces it.
			all := len(reads)
			reads = append(reads[:before], slices.DeleteFunc(reads[before:], func(read ast.Expr) bool { return c.isPartOfAny(read, n.Lhs) })...)
			if n.Tok == token.ASSIGN && len(reads) == all {
				assigned = append(assigned, n.Lhs...)
			}
			return false
		case *ast.IncDecStmt:
			return false
		case *ast.UnaryExpr: // the undo may assign through an address
			return n.Op != token.AND
		case *ast.CallExpr:
			return !logging.MatchString(c.callee(n))
		case ast.Expr:
			v, ok := c.object(root(n)).(*types.Var)
			if !ok || v.IsField() || !declares(function, v) || declares(undo, v) {
				return true
			}
			isService := v.Kind() == types.RecvVar || c.fromGet(n) // what a step changes there outlasts a replay
			if !isService && !c.isPartOfAny(n, assigned) {
				reads = append(reads, n)
			}
			return false
		}
		return true
	}
	ast.Inspect(undo.Body, visit)
	return reads
}

// isPartOf reports whether an expression is the same as another, or a field or an element of it.
func (c *checker) isPartOf(part, whole ast.Expr) bool {
	for e := part; e != nil && c.object(root(part)) == c.object(root(whole)); e = operand(e) {
		if types.ExprString(e) == types.ExprString(whole) {
			return true
		}
	}
	return false
}

func (c *checker) isPartOfAny(part ast.Expr, wholes []ast.Expr) bool {
	return slices.ContainsFunc(wholes, func(whole ast.Expr) bool { return c.isPartOf(part, whole) })
}

// overwritingReturn returns a statement that overwrites a named result after the function has assigned it, and
// then has an undo run. It returns nil if there is none. A named error is left alone, because an undo may want
// to know why the function has failed.
func (c *checker) overwritingReturn(body *ast.BlockStmt, undo *ast.CallExpr, read ast.Expr) (found *ast.ReturnStmt) {
	v := c.object(root(read)).(*types.Var)
	if v.Kind() != types.ResultVar || v.Pos() > body.Pos() || isError(v.Type()) {
		return nil
	}
	owed := append(c.whileOwed(body, undo), nextIterations(body, undo)...)
	eachOwn(body, func(assignment *ast.AssignStmt) {
		if !c.isPartOfAny(read, assignment.Lhs) {
			return
		}
		later := append(c.afterSuccess(assignment, statementsAfter(body, assignment)), nextIterations(body, assignment)...)
		eachOwn(&ast.BlockStmt{List: later}, func(r *ast.ReturnStmt) {
			runsUndo := slices.ContainsFunc(owed, func(s ast.Stmt) bool { return encloses(s, r) })
			if found == nil && runsUndo && c.failsWithout(r, v) {
				found = r
			}
		})
	})
	return found
}

// nextIterations returns the bodies of the loops around a node, which can run again after it. A list
// that one iteration has extended is cleared by the next one's "return nil, err".
func nextIterations(body *ast.BlockStmt, n ast.Node) (bodies []ast.Stmt) {
	eachOwn(body, func(s ast.Stmt) {
		var repeated *ast.BlockStmt
		switch loop := s.(type) {
		case *ast.ForStmt:
			repeated = loop.Body
		case *ast.RangeStmt:
			repeated = loop.Body
		}
		if repeated != nil && encloses(repeated, n) && !endsWithReturn(repeated.List) {
			bodies = append(bodies, repeated)
		}
	})
	return bodies
}

// whileOwed returns the statements in which a failure has an undo run. For a Step, those are all that follow
// the undo. The undo of any other kind of step runs only if that step has succeeded.
func (c *checker) whileOwed(body *ast.BlockStmt, undo *ast.CallExpr) []ast.Stmt {
	later := statementsAfter(body, undo)
	if len(later) == 0 || c.callee(undo) != undoMethod {
		return later
	}
	first := later[0]
	if check, ok := first.(*ast.IfStmt); ok && check.Init != nil {
		first = check.Init
	}
	assignment, assigns := first.(*ast.AssignStmt)
	step, _ := c.firstWorkflowCall(first)
	if !assigns || step == nil || !undoable.MatchString(c.callee(step)) || c.callee(step) == workflowPkg+".Step" {
		return later
	}
	if check, ok := later[0].(*ast.IfStmt); ok { // treat its initializer as a statement of its own
		withoutInit := *check
		withoutInit.Init = nil
		return c.afterSuccess(assignment, slices.Concat([]ast.Stmt{&withoutInit}, later[1:]))
	}
	return c.afterSuccess(assignment, later[1:])
}

// afterSuccess removes from the statements after an assignment those that handle its error, up to the next
// step or assignment of that error. A return among those overwrites nothing, because the step has no result.
func (c *checker) afterSuccess(assignment *ast.AssignStmt, later []ast.Stmt) (kept []ast.Stmt) {
	err := c.object(assignment.Lhs[len(assignment.Lhs)-1])
	if err == nil || !isError(err.Type()) {
		return later
	}
	for i, s := range later {
		if check, ok := s.(*ast.IfStmt); ok && check.Init == nil {
			switch types.ExprString(check.Cond) {
			case err.Name() + " != nil":
				if check.Else == nil {
					continue
				}
				return slices.Concat(kept, []ast.Stmt{check.Else}, later[i+1:])
			case err.Name() + " == nil":
				if endsWithReturn(check.Body.List) {
					return append(kept, check.Body)
				}
			}
		}
		step, _ := c.firstWorkflowCall(s)
		reassigns := slices.ContainsFunc(c.assigned(&ast.BlockStmt{List: later[i : i+1]}), func(e ast.Expr) bool { return c.object(e) == err })
		if step != nil || reassigns {
			return append(kept, later[i:]...)
		}
		if !c.mentions(s, err) {
			kept = append(kept, s)
		}
	}
	return kept
}

func (c *checker) mentions(n ast.Node, v types.Object) (found bool) {
	each(n, func(name *ast.Ident) { found = found || c.Uses[name] == v })
	return found
}

func endsWithReturn(list []ast.Stmt) (returns bool) {
	if len(list) > 0 {
		_, returns = list[len(list)-1].(*ast.ReturnStmt)
	}
	return returns
}

// failsWithout reports whether a statement may return an error, and returns values that do not involve a named result.
func (c *checker) failsWithout(r *ast.ReturnStmt, result *types.Var) bool {
	if len(r.Results) == 0 || c.Types[r.Results[len(r.Results)-1]].IsNil() {
		return false
	}
	// The text of an error may name the result, which is still overwritten.
	return !slices.ContainsFunc(r.Results, func(e ast.Expr) bool { return !isError(c.TypeOf(e)) && c.mentions(e, result) })
}

// statementsAfter returns the statements that can follow a node: the rest of each block around it, from
// the innermost outwards, up to a block that ends with a return. It ignores the next iteration of a loop.
func statementsAfter(body *ast.BlockStmt, n ast.Node) (later []ast.Stmt) {
	for outer := range ast.Preorder(body) {
		var list []ast.Stmt
		switch outer := outer.(type) {
		case *ast.BlockStmt:
			list = outer.List
		case *ast.CaseClause:
			list = outer.Body
		}
		i := slices.IndexFunc(list, func(s ast.Stmt) bool { return encloses(s, n) })
		if i < 0 {
			continue
		}
		if _, isClause := list[i].(*ast.CaseClause); isClause { // the other clauses are alternatives
			continue
		}
		if endsWithReturn(list) {
			later = nil
		}
		later = slices.Concat(list[i+1:], later)
	}
	return later
}

func encloses(outer, inner ast.Node) bool {
	return outer.Pos() <= inner.Pos() && inner.End() <= outer.End()
}

// eachOwn is each without the nodes inside function literals.
func eachOwn[N ast.Node](within ast.Node, f func(N)) {
	ast.Inspect(within, func(n ast.Node) (descend bool) {
		if n, ok := n.(N); ok {
			f(n)
		}
		_, isLiteral := n.(*ast.FuncLit)
		return !isLiteral
	})
}
