package main

import (
	"go/ast"
	"go/types"
	"regexp"
)

const (
	undoMethod = workflowPkg + ".Ctx.Undo"
	undoStep   = workflowPkg + ".UndoStep"
	// undoOutcome takes a workflow.Ctx but is no step. A step's function may call it, and its error may be ignored.
	undoOutcome = workflowPkg + ".UndoOutcome"
)

// undoable matches the steps that can have an undo. The second argument of each is its name.
var undoable = anyOf(regexp.QuoteMeta(workflowPkg)+`\.(Step|Call|Child)`, regexp.QuoteMeta(module)+`/sqlstep(/pgxstep)?\.Do`)

// checkUndos compares each Undo in a list of statements with the step that follows it. It reports
// nothing where a caller, a helper or one of several paths may perform that step.
func (c *checker) checkUndos(list []ast.Stmt) {
	performed := map[string]bool{}
	var undo *ast.CallExpr // that has not got its step
	for _, statement := range list {
		call, conditional := c.firstWorkflowCall(statement)
		if call == nil {
			continue
		}
		if undo != nil && !conditional {
			c.checkPair(undo, call)
		}
		undo = nil
		switch callee := c.callee(call); {
		case conditional || len(call.Args) < 2:
		case undoable.MatchString(callee):
			name, _ := c.stepName(call.Args[1])
			performed[name] = true
		case callee == undoMethod:
			undo = call
			if name, constant := c.stepName(call.Args[0]); constant && performed[name] {
				c.reportf(call, "this Undo follows its step, so the run stalls; move it directly before that step")
				undo = nil
			}
		}
	}
}

func (c *checker) checkPair(undo, next *ast.CallExpr) {
	switch callee := c.callee(next); {
	case undoable.MatchString(callee) && len(next.Args) > 1:
		if c.namesDiffer(undo.Args[0], next.Args[1]) {
			c.reportf(undo, "this Undo names %s, but the next step is %s, so the run stalls", types.ExprString(undo.Args[0]), types.ExprString(next.Args[1]))
		}
		if c.undoStepOf(undo) != nil && (callee == workflowPkg+".Call" || callee == workflowPkg+".Child") {
			c.reportf(undo, "UndoStep needs the key of a Step, but %s has none, so the run stalls; write the undo as a function", types.ExprString(next.Fun))
		}
	case callee == undoMethod || stepFunctions.MatchString(callee):
		c.reportf(undo, "%s follows this Undo, so the run stalls; put it directly before its Step, Call or Child", types.ExprString(next.Fun))
	}
}

// undoStepOf returns the call of workflow.UndoStep that a call of Undo is given, or nil.
func (c *checker) undoStepOf(undo *ast.CallExpr) *ast.CallExpr {
	if call, ok := c.resolve(undo.Args[1]).(*ast.CallExpr); ok && c.callee(call) == undoStep && len(call.Args) > 1 {
		return call
	}
	return nil
}

// stepName returns the value of a constant name, and otherwise its source text.
func (c *checker) stepName(e ast.Expr) (name string, constant bool) {
	if value := c.Types[e].Value; value != nil {
		return value.ExactString(), true
	}
	return types.ExprString(e), false
}

// namesDiffer reports whether two names are different constants, or add the same suffix to such names.
func (c *checker) namesDiffer(a, b ast.Expr) bool {
	first, firstKnown := c.stepName(a)
	second, secondKnown := c.stepName(b)
	if firstKnown && secondKnown {
		return first != second
	}
	x, _ := a.(*ast.BinaryExpr)
	y, _ := b.(*ast.BinaryExpr)
	return x != nil && y != nil && types.ExprString(x.Y) == types.ExprString(y.Y) && c.namesDiffer(x.X, y.X)
}

// firstWorkflowCall returns a statement's first call of Undo or of a function that may perform a step,
// or nil. It also reports whether that may be in a nested block.
func (c *checker) firstWorkflowCall(statement ast.Stmt) (first *ast.CallExpr, conditional bool) {
	ast.Inspect(statement, func(n ast.Node) (descend bool) {
		if first != nil {
			return false
		}
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.BlockStmt:
			conditional = true
		case *ast.CallExpr:
			_, isClosure := c.resolve(n.Fun).(*ast.FuncLit)
			if isClosure || c.callee(n) == undoMethod || isWorkflowCode(c.TypeOf(n.Fun)) {
				first = n
			}
		}
		return true
	})
	return first, conditional
}
