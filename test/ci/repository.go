package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
)

const module = "github.com/troupe-go/troupe"

// output returns what a shell command prints.
func output(ctx context.Context, script string) (string, error) {
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", script, err)
	}
	return strings.TrimSpace(string(out)), nil
}

// directories returns the directories of those import paths that are in this repository.
func directories(importPaths string) []string {
	var dirs []string
	for p := range strings.FieldsSeq(importPaths) {
		if rest, ok := strings.CutPrefix(p, module); ok {
			dirs = append(dirs, "."+rest)
		}
	}
	return dirs
}

func loadGraph(ctx context.Context) (graph, error) {
	const format = `{{.ImportPath}};{{join .Deps " "}};{{join .TestImports " "}} {{join .XTestImports " "}}`
	list, err := output(ctx, "go list -tags acceptance,chaos -f "+quote(format)+" work")
	g := graph{}
	for line := range strings.Lines(list) {
		fields := strings.Split(line, ";")
		g[directories(fields[0])[0]] = pkg{deps: directories(fields[1]), testImports: directories(fields[2])}
	}
	return g, err
}

// recentFiles returns the latest commit, and the files that have changed since a day before it.
func recentFiles(ctx context.Context) (commit string, files []string, err error) {
	head, err := output(ctx, "git log -1 --format='%H %ct'")
	if err != nil {
		return "", nil, err
	}
	commit, date, _ := strings.Cut(head, " ")
	seconds, err := strconv.ParseInt(date, 10, 64)
	if err != nil {
		return "", nil, err
	}
	const uncommitted = "git diff --name-only HEAD; git ls-files --others --exclude-standard"
	names, err := output(ctx, fmt.Sprintf("git log --max-age=%d --no-renames --name-only --format=; %s", seconds-24*60*60, uncommitted))
	return commit, strings.Fields(names), err
}

// treeID identifies the content of the working tree.
func treeID(ctx context.Context) (string, error) {
	content, err := output(ctx, "git rev-parse 'HEAD^{tree}'; git diff --binary HEAD; "+
		"git ls-files --others --exclude-standard | git hash-object --stdin-paths")
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(content))), err
}

// fullTests returns the tests that need the build tag full. Examples never do.
func fullTests(ctx context.Context) (tests []testID, _ error) {
	files := "git grep --untracked -lE " + quote(fullConstraint) + " -- '*_test.go'"
	found, err := output(ctx, `grep -oHE '^func (Test|Fuzz)\w+' $(`+files+")")
	for line := range strings.Lines(found) {
		file, name, _ := strings.Cut(strings.TrimSpace(line), ":func ")
		if name != "TestMain" {
			tests = append(tests, testID{path.Join(module, path.Dir(file)), name})
		}
	}
	return tests, err
}
