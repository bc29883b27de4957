package main

import (
	"go/ast"
	"go/types"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
)

// statesAnalyzer records how each package declares its entity types, so that callers in other packages know it.
var statesAnalyzer = &analysis.Analyzer{
	Name:       "troupestates",
	Doc:        "find the durable entity types",
	FactTypes:  []analysis.Fact{new(declaredStates)},
	ResultType: reflect.TypeFor[*declaredStates](),
	Run:        exportStates,
}

// declaredStates lists entity types by the Go type of their state.
type declaredStates struct{ Durable, InMemory []string }

// AFact implements analysis.Fact.
func (*declaredStates) AFact() {}

func exportStates(pass *analysis.Pass) (any, error) {
	own, all := new(declaredStates), new(declaredStates)
	for name, instance := range pass.TypesInfo.Instances {
		f, _ := pass.TypesInfo.Uses[name].(*types.Func)
		switch nameOf(f) {
		case entityPkg + ".Stored", entityPkg + ".EventSourced":
			own.Durable = append(own.Durable, instance.TypeArgs.At(0).String())
		case entityPkg + ".InMemory":
			own.InMemory = append(own.InMemory, instance.TypeArgs.At(0).String())
		}
	}
	slices.Sort(own.Durable) // the encoding of a fact must be deterministic
	slices.Sort(own.InMemory)
	pass.ExportPackageFact(own)
	for _, fact := range pass.AllPackageFacts() {
		of := fact.Fact.(*declaredStates)
		all.Durable, all.InMemory = append(all.Durable, of.Durable...), append(all.InMemory, of.InMemory...)
	}
	return all, nil
}

func (c *checker) inTest(n ast.Node) bool { return strings.HasSuffix(c.lineOf(n).file, "_test.go") }
