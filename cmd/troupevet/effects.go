package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"reflect"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/types/typeutil"
)

// effectsAnalyzer records the first effect of each function, so that other packages can follow calls of it.
// Its result is nil for the standard library, Troupe and other dependencies, whose effects are listed in known.go.
var effectsAnalyzer = &analysis.Analyzer{
	Name:       "troupeeffects",
	Doc:        "find the functions that are not deterministic",
	FactTypes:  []analysis.Fact{new(effect)},
	ResultType: reflect.TypeFor[*effectFinder](),
	Run:        exportEffects,
}

// An effect is code that can behave differently when it runs again.
type effect struct {
	Kind  effectKind
	Code  string // such as "time.Now"
	Place string // its file and line
}

// AFact implements analysis.Fact.
func (*effect) AFact() {}

// An effectFinder follows the calls of one package.
type effectFinder struct {
	*source
	imported map[types.Object]*effect
	first    map[*ast.BlockStmt]*effect // nil for a body that has none, or that is being searched
	clean    []*ast.BlockStmt           // the bodies in which none was found, in the order in which their searches ended
}

func exportEffects(pass *analysis.Pass) (any, error) {
	inModule := pass.Module != nil && pass.Module.Path != "" && pass.Module.Path != "std"
	standard := !inModule && pass.Pkg.Path() != "command-line-arguments"
	dependency := inModule && pass.Module.Version != ""
	if standard || dependency || isLibrary(pass.Pkg) {
		return (*effectFinder)(nil), nil
	}
	f := &effectFinder{newSource(pass), map[types.Object]*effect{}, map[*ast.BlockStmt]*effect{}, nil}
	for _, fact := range pass.AllObjectFacts() {
		f.imported[fact.Object] = fact.Fact.(*effect)
	}
	for _, file := range pass.Files {
		each(file, func(d *ast.FuncDecl) {
			if d.Body == nil || !d.Name.IsExported() {
				return
			}
			if e := f.firstIn(d.Body); e != nil {
				pass.ExportObjectFact(f.Defs[d.Name], e)
			}
		})
	}
	return f, nil
}

func (f *effectFinder) firstIn(body *ast.BlockStmt) *effect {
	first, known := f.first[body]
	if known {
		return first
	}
	f.first[body] = nil
	earlier := len(f.clean)
	f.search(body, func(_ ast.Node, e *effect) {
		if first == nil {
			first = e
		}
	})
	f.first[body] = first
	if first == nil {
		f.clean = append(f.clean, body)
		return nil
	}
	for _, callee := range f.clean[earlier:] { // it may call this body, whose effect was not known yet
		delete(f.first, callee)
	}
	f.clean = f.clean[:earlier]
	return first
}

// search yields the effects of a body, apart from those in its steps and its logging.
func (f *effectFinder) search(body *ast.BlockStmt, yield func(ast.Node, *effect)) {
	found := func(n ast.Node, e *effect) {
		if e != nil && !f.ignored[f.lineOf(n)] {
			yield(n, e)
		}
	}
	ast.Inspect(body, func(n ast.Node) (descend bool) {
		switch n := n.(type) {
		case *ast.FuncLit: // it is searched where it is called or passed on
			return false
		case *ast.GoStmt:
			found(n, &effect{startsGo, "the go statement", f.lineOf(n).String()})
			return false
		case *ast.IfStmt:
			found(n, f.ofConditions(n.Cond))
		case *ast.ForStmt:
			found(n, f.ofConditions(n.Cond))
		case *ast.RangeStmt:
			found(n, cmp.Or(f.ofConditions(n.X), f.ofReceive(n.X, n.X)))
		case *ast.UnaryExpr:
			if n.Op == token.ARROW {
				found(n, f.ofReceive(n, n.X))
			}
		case *ast.SwitchStmt:
			found(n, f.ofConditions(n.Tag))
		case *ast.CaseClause:
			found(n, f.ofConditions(n.List...))
		case *ast.CallExpr:
			if logging.MatchString(f.callee(n)) {
				return false
			}
			found(n.Fun, f.ofCall(n))
			for _, argument := range n.Args {
				if f.isCallback(n, argument) {
					found(argument, f.ofFunction(argument))
				}
			}
		}
		return true
	})
}

// isCallback reports whether an argument is a function that the callee probably calls at once, as slices.SortFunc does.
func (f *effectFinder) isCallback(call *ast.CallExpr, argument ast.Expr) bool {
	return f.body(argument) != nil && !takesContext(f.TypeOf(argument)) && !f.isStep(call, argument)
}

// ofConditions finds a setting from workflow.Get that decides what a workflow does.
func (f *effectFinder) ofConditions(conditions ...ast.Expr) *effect {
	for _, condition := range conditions {
		var found *effect
		switch e := ast.Unparen(condition).(type) {
		case nil:
		case *ast.BinaryExpr:
			found = f.ofConditions(e.X, e.Y)
		case *ast.UnaryExpr:
			found = f.ofConditions(e.X)
		default:
			if f.fromGet(e) {
				found = f.newEffect(usesService, e)
			}
		}
		if found != nil {
			return found
		}
	}
	return nil
}

// ofReceive returns the effect of code that reads from a value, if that is a channel.
func (f *effectFinder) ofReceive(code, from ast.Expr) *effect {
	if _, isChannel := f.TypeOf(from).Underlying().(*types.Chan); !isChannel {
		return nil
	}
	if call, ok := from.(*ast.CallExpr); ok && f.ofCall(call) != nil {
		return nil // the call, such as time.After, has its own finding
	}
	return f.newEffect(receives, code)
}

// isInjectedClock reports whether a call reads the time through a function value or an interface.
func (f *effectFinder) isInjectedClock(call *ast.CallExpr) bool {
	returnsTime := len(call.Args) == 0 && typeName(f.TypeOf(call)) == "time.Time"
	unknown := f.body(call.Fun) == nil && typeutil.StaticCallee(f.Info, call) == nil
	return returnsTime && unknown && clockNames.MatchString(types.ExprString(call.Fun))
}

func (f *effectFinder) ofCall(call *ast.CallExpr) *effect {
	signature := f.TypeOf(call.Fun)
	if isWorkflowCode(signature) || f.Types[call.Fun].IsType() {
		return nil
	}
	buildsStep := takesContext(f.TypeOf(call))
	if f.fromGet(call.Fun) && !buildsStep {
		return f.newEffect(usesService, call.Fun)
	}
	if e := f.ofFunction(call.Fun); e != nil {
		return e
	}
	if f.isInjectedClock(call) {
		return f.newEffect(readsClock, call.Fun)
	}
	// A function whose body is unknown, such as an entity's method, takes a context because it does I/O.
	if takesContext(signature) && f.body(call.Fun) == nil && !strings.HasPrefix(f.callee(call), "context.") {
		return f.newEffect(doesIO, call.Fun)
	}
	return nil
}

// ofFunction returns the first effect of calling a function, or nil. Workflow code has none, because it is checked itself.
func (f *effectFinder) ofFunction(function ast.Expr) *effect {
	if isWorkflowCode(f.TypeOf(function)) {
		return nil
	}
	if body := f.body(function); body != nil {
		return f.firstIn(body)
	}
	declared := f.function(function)
	name := nameOf(declared)
	for _, known := range knownEffects {
		if known.names.MatchString(name) {
			return f.newEffect(known.kind, function)
		}
	}
	return f.imported[declared]
}

func (f *effectFinder) newEffect(kind effectKind, code ast.Expr) *effect {
	return &effect{kind, types.ExprString(code), f.lineOf(code).String()}
}

// describe says what the code at a node does, and where a helper function does it.
func (f *effectFinder) describe(at ast.Node, e *effect) string {
	if helper, ok := at.(ast.Expr); ok && e.Place != f.lineOf(at).String() {
		return fmt.Sprintf("%s (through %s at %s) %s", types.ExprString(helper), e.Code, e.Place, e.Kind.Does)
	}
	return e.Code + " " + e.Kind.Does
}
