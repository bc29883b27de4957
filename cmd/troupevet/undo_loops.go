package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// This file finds the undos of a loop whose steps share a name. Such a loop is correct if at most one of its
// undos performs the step, as when the loop tries providers until one succeeds. So the rule reports only
// what is certain: every iteration that has no error registers the undo, and the undo performs the step.

// checkUndoLoop takes the condition of a loop, which may be nil, and its body.
func (c *checker) checkUndoLoop(condition ast.Expr, body *ast.BlockStmt) {
	comparison, _ := condition.(*ast.BinaryExpr)
	counts := condition == nil || comparison != nil && slices.Contains([]token.Token{token.LSS, token.LEQ, token.GTR, token.GEQ}, comparison.Op)
	if !counts || c.mayLeave(body) {
		return
	}
	for _, undo := range c.certainCalls(body, map[*ast.BlockStmt]bool{}) {
		if c.callee(undo) != undoMethod || len(undo.Args) != 2 {
			continue
		}
		steps := c.certainCalls(c.body(undo.Args[1]), map[*ast.BlockStmt]bool{})
		if step := c.undoStepOf(undo); step != nil {
			steps = append(steps, step)
		}
		for _, step := range steps {
			if name, constant := c.constantName(step); constant {
				c.reportf(step, "each undo of the loop at %s uses the name %s, so the run stalls at the second; add the index or a key to it", c.lineOf(body), name)
			}
		}
	}
}

// constantName returns the name of a step, and reports whether the call is a step with a constant name.
func (c *checker) constantName(call *ast.CallExpr) (name string, constant bool) {
	callee := c.callee(call)
	if callee == undoStep {
		return c.stepName(call.Args[0])
	}
	if len(call.Args) < 2 || !stepFunctions.MatchString(callee) && !undoable.MatchString(callee) {
		return "", false
	}
	return c.stepName(call.Args[1])
}

// certainCalls returns the calls that a body, which may be nil, makes unless it meets an error. It includes
// those of the package's helpers, and of the branches of workflow.Go, which share the body's names.
func (c *checker) certainCalls(body *ast.BlockStmt, seen map[*ast.BlockStmt]bool) (calls []*ast.CallExpr) {
	if body == nil || seen[body] {
		return nil
	}
	seen[body] = true
	for _, statement := range body.List {
		ast.Inspect(statement, func(n ast.Node) (descend bool) {
			switch n := n.(type) {
			case *ast.BlockStmt, *ast.IfStmt:
				return n == statement // which has an initializer and a condition; its blocks are conditional
			case *ast.BinaryExpr:
				return n.Op != token.LAND && n.Op != token.LOR
			case *ast.CallExpr:
				runs := n.Fun
				if c.callee(n) == workflowPkg+".Go" {
					runs = n.Args[len(n.Args)-1]
				}
				calls = append(calls, n)
				calls = append(calls, c.certainCalls(c.body(runs), seen)...)
			}
			return true
		})
		if c.mayLeave(statement) {
			break
		}
	}
	return calls
}

// mayLeave reports whether a statement can skip what follows it, other than by returning after an error.
func (c *checker) mayLeave(statement ast.Stmt) (leaves bool) {
	afterError := map[ast.Node]bool{}
	ast.Inspect(statement, func(n ast.Node) (descend bool) {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.IfStmt:
			if c.isErrorCheck(n) {
				each(n.Body, func(r *ast.ReturnStmt) { afterError[r] = true })
			}
		case *ast.ReturnStmt, *ast.BranchStmt:
			leaves = leaves || !afterError[n]
		}
		return true
	})
	return leaves
}

// isErrorCheck reports whether a statement has the form "if err != nil".
func (c *checker) isErrorCheck(statement ast.Stmt) bool {
	check, ok := statement.(*ast.IfStmt)
	if !ok {
		return false
	}
	comparison, ok := check.Cond.(*ast.BinaryExpr)
	return ok && comparison.Op == token.NEQ && isError(c.TypeOf(comparison.X)) && c.Types[comparison.Y].IsNil()
}

func isError(t types.Type) bool { return t == types.Universe.Lookup("error").Type() }
