// Package compiletest measures what it costs to compile one package of an application.
package compiletest

import (
	"bytes"
	"context"
	"fmt"
	"go/build"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A Cost is the result of one compilation.
type Cost struct {
	Archive int64         // in bytes
	CPU     time.Duration // of the compiler, in user and system mode
}

// Measure compiles the package in dir against the version of Troupe in module. It builds the imports
// first, and then runs the compiler as go build does by default, whatever GOFLAGS and GOGC say.
func Measure(ctx context.Context, module, dir string) (Cost, error) {
	pkg, err := build.ImportDir(dir, 0)
	if err != nil {
		return Cost{}, err
	}
	const packageFile = "{{if .Export}}packagefile {{.ImportPath}}={{.Export}}{{end}}"
	imports, err := goCommand(ctx, module, append([]string{"list", "-export", "-deps", "-f", packageFile}, pkg.Imports...)...)
	if err != nil {
		return Cost{}, err
	}
	compiler, err := goCommand(ctx, module, "tool", "-n", "compile")
	if err != nil {
		return Cost{}, err
	}
	work, err := os.MkdirTemp("", "troupe-compile")
	if err != nil {
		return Cost{}, err
	}
	defer func() { _ = os.RemoveAll(work) }() // a leftover does not change the result
	config, archive := filepath.Join(work, "importcfg"), filepath.Join(work, "package.a")
	if err := os.WriteFile(config, []byte(imports), 0o600); err != nil {
		return Cost{}, err
	}
	flags := []string{"-p", "example.com/" + pkg.Name, "-complete", "-importcfg", config, "-pack", "-o", archive}
	cmd := exec.CommandContext(ctx, compiler, append(flags, pkg.GoFiles...)...)
	cmd.Dir = dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "GOGC=") || strings.HasPrefix(v, "GOMEMLIMIT=")
	})
	if out, err := cmd.CombinedOutput(); err != nil {
		return Cost{}, fmt.Errorf("compile %s: %w\n%s", dir, err, out)
	}
	info, err := os.Stat(archive)
	if err != nil {
		return Cost{}, err
	}
	return Cost{info.Size(), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}, nil
}

func goCommand(ctx context.Context, dir string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s in %s: %w\n%s", args[0], dir, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
