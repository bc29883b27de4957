package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// progress lets the release check resume. Its directory has a file for each step that has passed,
// which holds the ID of the tree that it passed on.
type progress struct {
	dir  string
	tree string
	keep bool // a pass on another tree counts too
}

// runRemaining runs the steps that have not passed, also after a failure.
func (p progress) runRemaining(ctx context.Context, out io.Writer, run func(context.Context, step) error, steps []step) error {
	if err := os.MkdirAll(p.dir, 0o750); err != nil {
		return err
	}
	var failures []error
	for _, s := range steps {
		file := filepath.Join(p.dir, s.name)
		tree, err := os.ReadFile(file)
		switch {
		case ctx.Err() != nil:
			return errors.Join(append(failures, context.Cause(ctx))...)
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		case string(tree) == p.tree:
			fmt.Fprintf(out, "%s has passed before\n", s.name)
		case err == nil && p.keep:
			fmt.Fprintf(out, "%s has passed before, on other code\n", s.name)
		default:
			failures = append(failures, p.record(file, func() error { return run(ctx, s) }))
		}
	}
	return errors.Join(failures...)
}

// record first forgets an older pass, which must not hide a failure.
func (p progress) record(file string, run func() error) error {
	if err := os.RemoveAll(file); err != nil {
		return err
	}
	if err := run(); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(p.tree), 0o600)
}

// checkRelease runs all that CI may leave out, or the part of it that matches the patterns.
func checkRelease(ctx context.Context, out io.Writer, steps []step, patterns []string, keep bool) error {
	part, err := matching(scheduled(steps, rotated, release), patterns)
	if err != nil {
		return err
	}
	tree, err := treeID(ctx)
	if err != nil {
		return err
	}
	p, l := progress{dir: "bin/release-check", tree: tree, keep: keep}, &lane{out: out}
	if err := p.runRemaining(ctx, out, l.run, part); err != nil {
		return err
	}
	if len(patterns) == 0 {
		fmt.Fprintln(out, "\nthe release check has passed")
	}
	return nil
}
