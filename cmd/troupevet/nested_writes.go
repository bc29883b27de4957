package main

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// checkNestedWrites takes a call of entity.Method, and reports the calls in its function that would
// fail with entity.ErrKeyRequired. It also reports those that evade that error with an unrelated context.
func (c *checker) checkNestedWrites(declaration *ast.CallExpr) {
	if c.isDurable(declaration.Args[0]) && !c.runsInTransactions(declaration) {
		c.searchWrites(c.body(declaration.Args[2]), map[*ast.BlockStmt]bool{})
	}
}

// checkAttemptWrites takes a call that is given the function of a step, a sweep or a task, and reports the calls in
// that function which would fail with entity.ErrKeyRequired.
func (c *checker) checkAttemptWrites(declaration *ast.CallExpr) {
	for _, function := range declaration.Args {
		if takesContext(c.TypeOf(function)) {
			c.searchAttempt(function, 0, map[*ast.BlockStmt]bool{})
		}
	}
}

// searchAttempt checks a function whose parameter at an index is a context without a key, and the functions of this
// package to which it passes that context.
func (c *checker) searchAttempt(function ast.Expr, index int, seen map[*ast.BlockStmt]bool) {
	body := c.body(function)
	if body == nil || seen[body] {
		return
	}
	seen[body] = true
	unkeyed := c.parameterOf(body, index)
	each(body, func(call *ast.CallExpr) {
		if (c.callsDurableMethod(call) || c.sendsToDurableEntity(call)) && !c.mayTolerateRepeats(call.Args[0], unkeyed) {
			c.reportf(call, "a crash would repeat this call of %s, so its step or task fails; "+
				"pass entity.WithKey(ctx, entity.TaskKey(ctx)), or entity.Repeatable(ctx) if a repeat is harmless", types.ExprString(call.Fun))
		}
		for i, argument := range call.Args {
			if typeName(c.TypeOf(argument)) == "context.Context" && !c.mayTolerateRepeats(argument, unkeyed) {
				c.searchAttempt(call.Fun, i, seen)
			}
		}
	})
}

// parameterOf returns a parameter of the function that has a body, or nil if it has no name.
func (c *checker) parameterOf(body *ast.BlockStmt, index int) types.Object {
	for node, scope := range c.Scopes {
		signature, isFunction := node.(*ast.FuncType)
		if !isFunction || scope.End() != body.End() {
			continue
		}
		var names []*ast.Ident
		for _, field := range signature.Params.List {
			names = append(names, field.Names...)
		}
		if index < len(names) {
			return c.Defs[names[index]]
		}
	}
	return nil
}

// searchWrites checks a body, which may be nil, and the functions of this package to which it passes its Ctx.
func (c *checker) searchWrites(body *ast.BlockStmt, seen map[*ast.BlockStmt]bool) {
	if body == nil || seen[body] {
		return
	}
	seen[body] = true
	ast.Inspect(body, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		switch {
		case !ok:
		case c.callee(call) == entityPkg+".Ctx.AfterCommit": // that function is not repeated with the method
			return false
		case c.isUnkeyedWrite(call):
			c.reportf(call, "a crash would repeat this call of %s; use a Transaction or Send, "+
				`or pass entity.WithKey(c, c.Key("name")), or entity.Repeatable(c) if a repeat is harmless`, types.ExprString(call.Fun))
		case slices.ContainsFunc(call.Args, c.isMethodContext):
			c.searchWrites(c.body(call.Fun), seen)
		}
		return true
	})
}

func (c *checker) isMethodContext(e ast.Expr) bool { return typeName(c.TypeOf(e)) == entityPkg+".Ctx" }

func (c *checker) isUnkeyedWrite(call *ast.CallExpr) bool {
	return c.callsDurableMethod(call) && !c.mayTolerateRepeats(call.Args[0], nil)
}

func (c *checker) callsDurableMethod(call *ast.CallExpr) bool {
	callsOp := typeName(c.TypeOf(call.Fun)) == entityPkg+".Op" && len(call.Args) == 4
	return callsOp && c.isDurable(call.Args[1])
}

// sendsToDurableEntity reports whether a call is that of a method of entity.Op which takes any context and a client.
func (c *checker) sendsToDurableEntity(call *ast.CallExpr) bool {
	method, isOfOp := strings.CutPrefix(c.callee(call), entityPkg+".Op.")
	sends := isOfOp && slices.Contains([]string{"Tell", "SendDurable", "SendAt", "CallDurable"}, method)
	return sends && len(call.Args) >= 4 && c.isDurable(call.Args[1])
}

// mayTolerateRepeats reports whether a context may have a key or come from entity.Repeatable. It
// passes one that comes from any function which is not known to add neither. unkeyed is a parameter
// that is known to have neither, or nil.
func (c *checker) mayTolerateRepeats(ctx ast.Expr, unkeyed types.Object) bool {
	return reaches(ctx, func(e ast.Expr) (bool, []ast.Expr) {
		if c.isMethodContext(e) {
			return false, nil
		}
		if unkeyed != nil && c.object(e) == unkeyed {
			isPassed := func(value ast.Expr) bool { return !unkeyed.Parent().Contains(value.Pos()) }
			return false, slices.DeleteFunc(slices.Clone(c.values[unkeyed]), isPassed) // the function may assign it
		}
		call, ok := ast.Unparen(e).(*ast.CallExpr)
		if !ok {
			values := c.values[c.object(e)]
			return len(values) == 0, values
		}
		if !derivesContext.MatchString(c.callee(call)) {
			return true, nil
		}
		return false, call.Args[:min(1, len(call.Args))]
	})
}

// derivesContext matches the functions whose result has only the key, if any, of their first argument.
var derivesContext = anyOf(`context\.\w+`, `golang\.org/x/sync/errgroup\.WithContext`)

// isDurable takes an *entity.Type, an *entity.Client or an entity.Target. It is false for a state
// that is also used in memory, since it cannot tell those types apart.
func (c *checker) isDurable(e ast.Expr) bool {
	target := types.Unalias(c.TypeOf(e))
	if pointer, ok := target.(*types.Pointer); ok {
		target = types.Unalias(pointer.Elem())
	}
	named, ok := target.(*types.Named)
	if !ok || named.TypeArgs().Len() == 0 {
		return false
	}
	state := named.TypeArgs().At(0).String()
	declared := c.pass.ResultOf[statesAnalyzer].(*declaredStates)
	return slices.Contains(declared.Durable, state) && !slices.Contains(declared.InMemory, state)
}

// runsInTransactions reports whether a transaction of this package calls a declared method, directly
// or through other methods. The method's own calls are then part of that transaction.
func (c *checker) runsInTransactions(method *ast.CallExpr) bool {
	for _, file := range c.pass.Files {
		for n := range ast.Preorder(file) {
			call, ok := n.(*ast.CallExpr)
			isTransaction := ok && c.callee(call) == entityPkg+".Transaction"
			if isTransaction && reaches(call, func(e ast.Expr) (bool, []ast.Expr) { return e == method, c.calledBy(e) }) {
				return true
			}
		}
	}
	return false
}

// calledBy returns what a function calls. For an operation, it returns the expressions that lead to its function.
func (c *checker) calledBy(e ast.Expr) (callees []ast.Expr) {
	if body := c.body(e); body != nil {
		each(body, func(call *ast.CallExpr) { callees = append(callees, call.Fun) })
		return callees
	}
	switch e := ast.Unparen(e).(type) {
	case *ast.CallExpr:
		if name := c.callee(e); name == entityPkg+".Method" || name == entityPkg+".Transaction" {
			return e.Args[len(e.Args)-1:]
		}
		if option, ok := e.Fun.(*ast.SelectorExpr); ok { // as in entity.Method(...).Creates()
			return []ast.Expr{option.X}
		}
	case *ast.Ident:
		return c.values[c.object(e)]
	}
	return nil
}
