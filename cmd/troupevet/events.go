package main

import (
	"go/ast"
	"go/types"
	"slices"
)

// This file compares the events that a type declares with those that it emits and applies. An undeclared
// event fails its call only when it is emitted, and one that Apply omits is stored without any effect.

// declaredEvents returns the calls of entity.Event among the options of a call of entity.EventSourced.
// complete is false if another option may declare further events.
func (c *checker) declaredEvents(declaration *ast.CallExpr) (events []*ast.CallExpr, complete bool) {
	complete = !declaration.Ellipsis.IsValid()
	for _, option := range declaration.Args[2:] {
		call, isCall := c.resolve(option).(*ast.CallExpr)
		switch {
		case !isCall || c.function(call.Fun) == nil || c.function(call.Fun).Pkg().Path() != entityPkg:
			complete = false
		case c.callee(call) == entityPkg+".Event" && c.eventOf(call) != nil:
			events = append(events, call)
		case c.callee(call) == entityPkg+".Event":
			complete = false
		}
	}
	return events, complete
}

// eventOf returns the type argument of a call of entity.Event, or nil if that is not certain.
func (c *checker) eventOf(call *ast.CallExpr) types.Type {
	if instance, ok := ast.Unparen(call.Fun).(*ast.IndexExpr); ok && !types.IsInterface(c.TypeOf(instance.Index)) {
		return c.TypeOf(instance.Index)
	}
	return nil
}

// checkAppliedEvents takes a call of entity.EventSourced. It reports nothing if Apply has a default
// case or uses the event outside its type switch, because other code may then handle the event.
func (c *checker) checkAppliedEvents(declaration *ast.CallExpr) {
	cases, isOnlyUse := c.switchedTypes(c.body(declaration.Args[1]))
	if !isOnlyUse {
		return
	}
	events, _ := c.declaredEvents(declaration)
	for _, event := range events {
		t := c.eventOf(event)
		if !slices.ContainsFunc(cases, func(handled types.Type) bool { return types.AssignableTo(t, handled) }) {
			c.reportf(event, "Apply has no case for the event %s, so it does not change the state; add a case, which may be empty",
				types.TypeString(t, types.RelativeTo(c.pass.Pkg)))
		}
	}
}

// switchedTypes returns the cases of the type switch over a parameter in a body, which may be nil.
// isOnlyUse reports whether there is one without a default case, and nothing else uses the parameter.
func (c *checker) switchedTypes(body *ast.BlockStmt) (cases []types.Type, isOnlyUse bool) {
	if body == nil {
		return nil, false
	}
	var event types.Object
	hasDefault := false
	each(body, func(s *ast.TypeSwitchStmt) {
		var subject types.Object
		each(s.Assign, func(e *ast.TypeAssertExpr) { subject = c.object(e.X) })
		if v, ok := subject.(*types.Var); !ok || v.Kind() != types.ParamVar {
			return
		}
		event = subject
		for _, statement := range s.Body.List {
			list := statement.(*ast.CaseClause).List
			hasDefault = hasDefault || list == nil
			for _, e := range list {
				cases = append(cases, c.TypeOf(e))
			}
		}
	})
	uses := 0
	each(body, func(name *ast.Ident) {
		if event != nil && c.Uses[name] == event {
			uses++
		}
	})
	return cases, uses == 1 && !hasDefault
}

// checkEmittedEvents takes a function, and reports what it emits although no type of this package
// with its state declares it. The state is its receiver or its first parameter.
func (c *checker) checkEmittedEvents(signature *types.Signature, body *ast.BlockStmt) {
	if !takes(signature, entityPkg+".Ctx") {
		return
	}
	state := signature.Recv()
	if state == nil {
		state = signature.Params().At(0)
	}
	declared, isKnown := c.eventsOfState(state.Type())
	if !isKnown {
		return
	}
	eachOwn(body, func(call *ast.CallExpr) {
		if c.callee(call) != entityPkg+".Ctx.Emit" || len(call.Args) != 1 {
			return
		}
		t := types.Default(c.TypeOf(call.Args[0]))
		if !types.IsInterface(t) && !slices.ContainsFunc(declared, func(d types.Type) bool { return types.Identical(d, t) }) {
			name := types.TypeString(t, types.RelativeTo(c.pass.Pkg))
			c.reportf(call, "the event %s is not declared, so this call fails; emit a declared type, or add entity.Event[%s](name) to the type's options", name, name)
		}
	})
}

// eventsOfState returns the events of all event-sourced types whose Apply takes a pointer to a state.
func (c *checker) eventsOfState(pointer types.Type) (declared []types.Type, isKnown bool) {
	for _, declaration := range c.eventSourced {
		apply, ok := c.TypeOf(declaration.Args[1]).Underlying().(*types.Signature)
		if !ok || !types.Identical(apply.Params().At(0).Type(), pointer) {
			continue
		}
		events, complete := c.declaredEvents(declaration)
		if !complete {
			return nil, false
		}
		for _, event := range events {
			declared = append(declared, c.eventOf(event))
		}
		isKnown = true
	}
	return declared, isKnown
}
