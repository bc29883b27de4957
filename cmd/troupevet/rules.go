package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/analysis"
)

// A checker applies the rules to one package.
type checker struct {
	*source
	pass     *analysis.Pass
	effects  *effectFinder
	order    *orderFinder
	states   map[string]bool // the names of the entities' state types
	reported map[finding]bool

	eventSourced []*ast.CallExpr // the calls of entity.EventSourced
}

type finding struct {
	at   token.Pos
	text string
}

func newChecker(pass *analysis.Pass, effects *effectFinder) *checker {
	c := &checker{effects.source, pass, effects, newOrderFinder(effects.source, pass.Files), map[string]bool{}, map[finding]bool{}, nil}
	for _, file := range pass.Files {
		each(file, func(call *ast.CallExpr) {
			if c.callee(call) == entityPkg+".EventSourced" && len(call.Args) > 1 {
				c.eventSourced = append(c.eventSourced, call)
			}
		})
	}
	for _, value := range c.Types {
		if name := typeName(value.Type); name != entityPkg+".Type" && name != module+"/persist.Model" {
			continue
		}
		t := value.Type
		if pointer, ok := t.(*types.Pointer); ok {
			t = pointer.Elem()
		}
		if named, ok := t.(*types.Named); ok && named.TypeArgs().Len() > 0 {
			c.states[typeName(named.TypeArgs().At(0))] = true
		}
	}
	return c
}

func (c *checker) reportf(at ast.Node, format string, args ...any) {
	f := finding{at.Pos(), fmt.Sprintf(format, args...)}
	if !c.reported[f] && !c.ignored[c.lineOf(at)] {
		c.reported[f] = true
		c.pass.Report(analysis.Diagnostic{Pos: f.at, Message: f.text})
	}
}

func (c *checker) check(n ast.Node) {
	switch n := n.(type) {
	case *ast.FuncDecl:
		if f, ok := c.Defs[n.Name].(*types.Func); ok && n.Body != nil {
			c.checkWorkflow(n, f.Type(), n.Body)
			c.checkReceiver(f.Signature(), n.Body)
			c.checkEmittedEvents(f.Signature(), n.Body)
		}
	case *ast.FuncLit:
		c.checkWorkflow(n, c.TypeOf(n), n.Body)
		c.checkEmittedEvents(c.TypeOf(n).(*types.Signature), n.Body)
	case *ast.CallExpr:
		c.checkCall(n)
	case *ast.KeyValueExpr:
		if field, ok := c.object(n.Key).(*types.Var); ok && field.Name() == "Apply" && field.Pkg().Path() == module+"/persist" {
			c.checkApply(n.Value)
		}
	case *ast.ForStmt:
		c.checkUndoLoop(n.Cond, n.Body)
	case *ast.RangeStmt:
		c.checkUndoLoop(nil, n.Body)
		for _, step := range c.order.stepsWithoutKey(n) {
			c.reportf(step, "the loop at %s has the order of a map, so a replay may give this step's name to another entry; "+
				"put the key into the name, or range over slices.Sorted(maps.Keys(m))", c.lineOf(n))
		}
	case *ast.BlockStmt:
		c.checkUndos(n.List)
	case *ast.CaseClause:
		c.checkUndos(n.Body)
	case *ast.ExprStmt:
		c.checkDiscarded(n.X)
	case *ast.AssignStmt:
		if last, ok := n.Lhs[len(n.Lhs)-1].(*ast.Ident); ok && last.Name == "_" {
			c.checkDiscarded(n.Rhs[len(n.Rhs)-1])
		}
	}
}

func (c *checker) checkCall(call *ast.CallExpr) {
	if runsAttempts.MatchString(c.callee(call)) && !c.inTest(call) {
		c.checkAttemptWrites(call)
	}
	switch name := c.callee(call); {
	case name == entityPkg+".EventSourced" && len(call.Args) > 1:
		c.checkApply(call.Args[1])
		c.checkAppliedEvents(call)
	case name == undoStep && len(call.Args) > 1:
		c.checkNested(c.body(call.Args[1]))
	case name == workflowPkg+".Step" && len(call.Args) > 2:
		c.checkNested(c.body(call.Args[2]))
	case name == entityPkg+".Method" && len(call.Args) == 3 && !c.inTest(call):
		c.checkNestedWrites(call)
	case requests.MatchString(name):
		for _, slice := range c.order.sharedIn(call.Args[len(call.Args)-1]) {
			c.reportf(slice, "branches append to %s in an order that may differ in a replay; sort it, or build it from the results of Each or Get", slice.Name)
		}
	case name == workflowPkg+".Each" && len(call.Args) > 2 && c.order.unordered(call.Args[2]):
		c.reportf(call, "workflow.Each names its steps by index, but these items have the order of a map; sort them, as with slices.Sorted(maps.Keys(m))")
	}
}

// checkNested takes the body of a step's function, or nil.
func (c *checker) checkNested(step *ast.BlockStmt) {
	if step == nil {
		return
	}
	each(step, func(call *ast.CallExpr) {
		if stepFunctions.MatchString(c.callee(call)) {
			c.reportf(call, "a step cannot contain steps, so the run stalls here; call %s before or after the step", types.ExprString(call.Fun))
		}
	})
}

func (c *checker) checkApply(function ast.Expr) {
	report := func(at ast.Node, e *effect) {
		c.reportf(at, "%s in Apply, which runs again whenever the entity is loaded; %s", c.effects.describe(at, e), e.Kind.InApply)
	}
	if body := c.body(function); body != nil {
		c.effects.search(body, report)
	} else if e := c.effects.ofFunction(function); e != nil {
		report(function, e)
	}
}

func (c *checker) checkWorkflow(function ast.Node, signature types.Type, body *ast.BlockStmt) {
	if !isWorkflowCode(signature) {
		return
	}
	c.checkUndoVariables(function, body)
	c.effects.search(body, func(at ast.Node, e *effect) {
		c.reportf(at, "%s outside a step, so a replay may differ; %s", c.effects.describe(at, e), e.Kind.InWorkflow)
	})
	each(body, func(call *ast.CallExpr) {
		for _, argument := range call.Args {
			if step, ok := c.resolve(argument).(*ast.FuncLit); ok && c.isStep(call, argument) {
				c.checkAssignments(function, step, map[*ast.FuncLit]bool{})
			}
		}
	})
}

// checkAssignments checks a step's function, and the closures that it calls.
func (c *checker) checkAssignments(workflow ast.Node, step *ast.FuncLit, seen map[*ast.FuncLit]bool) {
	seen[step] = true
	for _, target := range slices.Concat(c.assigned(step.Body), c.assignedByHelpers(step.Body)) {
		v, ok := c.object(root(target)).(*types.Var)
		captured := ok && declares(workflow, v) && !declares(step, v)
		if captured && v.Kind() != types.RecvVar && !c.fromGet(target) {
			c.reportf(target, "a step assigns the workflow's variable %s, but a replay does not run a stored step; return the value from the step", v.Name())
		}
	}
	each(step.Body, func(call *ast.CallExpr) {
		if closure, ok := c.resolve(call.Fun).(*ast.FuncLit); ok && !seen[closure] && closure.Pos() < step.Pos() {
			c.checkAssignments(workflow, closure, seen)
		}
	})
}

func declares(n ast.Node, v *types.Var) bool { return n.Pos() <= v.Pos() && v.Pos() < n.End() }

// assigned returns the expressions that a body assigns.
func (c *checker) assigned(body *ast.BlockStmt) (targets []ast.Expr) {
	each(body, func(s *ast.AssignStmt) { targets = append(targets, s.Lhs...) })
	each(body, func(s *ast.IncDecStmt) { targets = append(targets, s.X) })
	each(body, func(call *ast.CallExpr) {
		for _, argument := range call.Args {
			if address, ok := argument.(*ast.UnaryExpr); ok && address.Op == token.AND && fillsPointers.MatchString(c.callee(call)) {
				targets = append(targets, address.X)
			}
		}
	})
	return targets
}

// assignedByHelpers returns the expressions whose address a body gives to a function of this package that assigns through it.
func (c *checker) assignedByHelpers(body *ast.BlockStmt) (targets []ast.Expr) {
	each(body, func(call *ast.CallExpr) {
		helper := c.function(call.Fun)
		if c.bodies[helper] == nil {
			return
		}
		for _, target := range c.assigned(c.bodies[helper]) {
			pointer, ok := c.object(root(target)).(*types.Var)
			if ok && operand(target) != nil && isPointer(pointer.Type()) {
				targets = append(targets, c.addressed(call, helper.Signature(), pointer)...)
			}
		}
	})
	return targets
}

// addressed returns the expression, if any, whose address a call passes for a receiver or a parameter.
func (c *checker) addressed(call *ast.CallExpr, callee *types.Signature, pointer *types.Var) []ast.Expr {
	if method, ok := call.Fun.(*ast.SelectorExpr); ok && pointer == callee.Recv() && !isPointer(c.TypeOf(method.X)) {
		return []ast.Expr{method.X}
	}
	for i := range min(len(call.Args), callee.Params().Len()) {
		if address, ok := call.Args[i].(*ast.UnaryExpr); ok && address.Op == token.AND && pointer == callee.Params().At(i) {
			return []ast.Expr{address.X}
		}
	}
	return nil
}

func isPointer(t types.Type) bool {
	_, ok := t.Underlying().(*types.Pointer)
	return ok
}

func (c *checker) checkReceiver(method *types.Signature, body *ast.BlockStmt) {
	receiver := method.Recv()
	if receiver == nil {
		return
	}
	isHelper := c.states[typeName(receiver.Type())] && !c.usesWhole(body, receiver)
	if !isHelper && !takes(method, entityPkg+".Ctx") {
		return
	}
	for _, target := range c.assigned(body) {
		if c.object(root(target)) == receiver && c.isInsideRoot(target) {
			c.reportf(target, "the method assigns %s in a copy of the state, so the change is lost; give it a pointer receiver", types.ExprString(target))
		}
	}
}

// usesWhole reports whether a body uses a variable other than to select from it, as when it returns a changed copy.
func (c *checker) usesWhole(body *ast.BlockStmt, v *types.Var) (found bool) {
	selected := map[ast.Expr]bool{}
	each(body, func(e *ast.SelectorExpr) { selected[e.X] = true })
	each(body, func(name *ast.Ident) { found = found || c.Uses[name] == v && !selected[name] })
	return found
}

// isInsideRoot reports whether an expression is a part of its root, with no pointer, map or slice between them.
func (c *checker) isInsideRoot(target ast.Expr) bool {
	for e := target; operand(e) != nil; e = operand(e) {
		if field, ok := e.(*ast.SelectorExpr); ok && c.Selections[field].Indirect() {
			return false
		}
		switch c.TypeOf(operand(e)).Underlying().(type) {
		case *types.Struct, *types.Array:
		default:
			return false
		}
	}
	return operand(target) != nil
}

// checkDiscarded takes an expression whose last result is not used.
func (c *checker) checkDiscarded(e ast.Expr) {
	call, ok := ast.Unparen(e).(*ast.CallExpr)
	if !ok || !isWorkflowCode(c.TypeOf(call.Fun)) || c.callee(call) == undoOutcome {
		return
	}
	last := c.TypeOf(call)
	if results, several := last.(*types.Tuple); several && results.Len() > 0 {
		last = results.At(results.Len() - 1).Type()
	}
	name := types.ExprString(call.Fun)
	switch {
	case typeName(last) == workflowPkg+".Future":
		c.reportf(call, "the future of %s is discarded, so its branch is cancelled when the function returns; call Get on it, or pass it to Race or Select", name)
	case last == types.Universe.Lookup("error").Type():
		c.reportf(call, "the error of %s is discarded, so the run goes on after a failure or a cancellation; return or handle it", name)
	}
}
