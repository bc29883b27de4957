// Command sourcediff fails if a module's exported API is incompatible with an earlier version of it.
// It makes the comparison of golang.org/x/exp/cmd/apidiff, but on source code, so it compiles nothing.
//
// Usage:
//
//	sourcediff NEW_DIR OLD_DIR...
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: sourcediff NEW_DIR OLD_DIR...")
		os.Exit(2)
	}
	if err := compare(os.Stdout, os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// compare stops at the first release that the module in dir is incompatible with.
func compare(out io.Writer, dir string, releases []string) error {
	current, err := load(dir)
	if err != nil {
		return err
	}
	for _, release := range releases {
		old, err := load(release)
		if err != nil {
			return err
		}
		var changes strings.Builder
		if err := apidiff.ModuleChanges(old, current).TextIncompatible(&changes, false); err != nil {
			return err
		}
		if changes.Len() > 0 {
			return fmt.Errorf("incompatible with release %s:\n%s", filepath.Base(release), &changes)
		}
		fmt.Fprintln(out, "the API is compatible with release", filepath.Base(release))
	}
	return nil
}

// load type-checks the module in dir, and returns its packages that are not internal.
func load(dir string) (*apidiff.Module, error) {
	// With NeedDeps, the imports' types also come from source and not from the compiler.
	const mode = packages.NeedName | packages.NeedModule | packages.NeedTypes | packages.NeedImports | packages.NeedDeps
	config := &packages.Config{Mode: mode, Dir: dir, Env: append(os.Environ(), "GOWORK=off"), ParseFile: parseDeclarations}
	loaded, err := packages.Load(config, "./...")
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", dir, err)
	}
	var errs []error
	for p := range packages.Postorder(loaded) {
		for _, e := range p.Errors {
			if e.Kind != packages.TypeError {
				errs = append(errs, e)
			}
		}
		for _, e := range p.TypeErrors {
			if !e.Soft { // without function bodies, imports are unused
				errs = append(errs, e)
			}
		}
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("load %s: %w", dir, errors.Join(errs...))
	}
	if len(loaded) == 0 {
		return nil, fmt.Errorf("load %s: it has no packages", dir)
	}
	module := &apidiff.Module{Path: loaded[0].Module.Path}
	for _, p := range loaded {
		if !slices.Contains(strings.Split(strings.TrimPrefix(p.PkgPath, module.Path), "/"), "internal") {
			module.Packages = append(module.Packages, p.Types)
		}
	}
	return module, nil
}

// parseDeclarations leaves out function bodies, which are no part of an API and take most of the time.
func parseDeclarations(fset *token.FileSet, name string, source []byte) (*ast.File, error) {
	file, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok {
			f.Body = nil
		}
	}
	return file, nil
}
