// Command troupevet reports mistakes in the workflows and entities of an application.
//
//	go tool troupevet ./...
//	go vet -vettool="$(go tool -n troupevet)" ./...
//
// It reports:
//
//   - the clock, random numbers, the environment, I/O, a channel receive or a go statement in a
//     workflow outside its steps, or in the Apply function of an event-sourced entity;
//   - a step's function that assigns a variable of its workflow, or contains a step;
//   - an Undo that does not directly precede the step that it names;
//   - an undo in a loop whose step has a constant name;
//   - an undo that reads a named result which a return overwrites;
//   - steps that follow the order of a map, and whose names lack the key;
//   - an argument of a call or a child that has the order in which branches have run;
//   - an UndoStep that undoes a Call or a Child;
//   - an emitted event that its type does not declare, and a declared one that Apply's type switch omits;
//   - a method with a value receiver that assigns a field of an entity's state;
//   - a discarded error of a step, and a discarded future of workflow.Go;
//   - outside tests, a durable method, a step or a task that calls a durable entity's method without a transaction or a key.
//
// To silence a finding, write "//troupevet:ignore REASON" at the end of its line, or alone on the line above.
//
// It is a module of its own, so that programs which only import Troupe do not depend on golang.org/x/tools.
package main

import (
	"go/ast"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/singlechecker"
)

var analyzer = &analysis.Analyzer{
	Name:     "troupevet",
	Doc:      "report mistakes in Troupe's workflows and entities",
	Requires: []*analysis.Analyzer{effectsAnalyzer, statesAnalyzer},
	Run:      run,
}

func main() { singlechecker.Main(analyzer) }

func run(pass *analysis.Pass) (any, error) {
	effects := pass.ResultOf[effectsAnalyzer].(*effectFinder)
	if effects == nil {
		return nil, nil
	}
	c := newChecker(pass, effects)
	for _, file := range pass.Files {
		for n := range ast.Preorder(file) {
			c.check(n)
		}
	}
	return nil, nil
}
