package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"path"
	"slices"
	"strings"
	"time"
)

// An impact says how closely recent commits concern a package.
type impact int

const (
	unaffected impact = iota
	importer
	changed
)

func (i impact) String() string {
	return [...]string{"in rotation", "imports a changed package", "changed"}[i]
}

// A pkg holds the packages of this repository that a package depends on.
type pkg struct {
	deps        []string // direct and indirect
	testImports []string
}

// A graph has every package by its directory, such as "." or "./store/dsn".
type graph map[string]pkg

// owner returns the package that a file belongs to. The root package has only its own Go files
// and the module's, since every other file lies below it too.
func (g graph) owner(file string) (string, bool) {
	if strings.HasSuffix(file, ".md") {
		return "", false
	}
	for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
		if _, ok := g["./"+dir]; ok {
			return "./" + dir, true
		}
	}
	if strings.HasPrefix(file, "deploy/") {
		return "./k8s", true
	}
	return ".", file == "go.mod" || path.Dir(file) == "." && path.Ext(file) == ".go"
}

// impacts returns the packages that changes to these files affect.
func (g graph) impacts(files []string) map[string]impact {
	impacts, sources := map[string]impact{}, map[string]bool{}
	for _, file := range files {
		dir, ok := g.owner(file)
		if !ok {
			continue
		}
		impacts[dir] = changed
		if !strings.HasSuffix(file, "_test.go") && !strings.Contains(file, "testdata/") {
			sources[dir] = true
		}
	}
	rebuilt := func(dir string) bool {
		return sources[dir] || slices.ContainsFunc(g[dir].deps, func(dep string) bool { return sources[dep] })
	}
	for dir, p := range g {
		if rebuilt(dir) || slices.ContainsFunc(p.testImports, rebuilt) {
			impacts[dir] = max(impacts[dir], importer)
		}
	}
	return impacts
}

// A candidate is a rotated step, with the greatest impact on its packages.
type candidate struct {
	step
	impact impact
}

// choose fills the budget with the most affected steps. The commit's hash orders those that are
// equally affected, so one commit always has the same steps, and the next has others.
func choose(steps []step, impacts map[string]impact, commit string, budget time.Duration) (chosen, left []candidate) {
	candidates := make([]candidate, len(steps))
	for i, s := range steps {
		candidates[i].step = s
		for dir, impact := range impacts {
			if matches(s.packages, dir) {
				candidates[i].impact = max(candidates[i].impact, impact)
			}
		}
	}
	slices.SortFunc(candidates, func(a, b candidate) int {
		x, y := sha256.Sum256([]byte(commit+a.name)), sha256.Sum256([]byte(commit+b.name))
		return cmp.Or(cmp.Compare(b.impact, a.impact), bytes.Compare(x[:], y[:]))
	})
	for _, c := range candidates {
		if c.cost > budget {
			left = append(left, c)
			continue
		}
		budget -= c.cost
		chosen = append(chosen, c)
	}
	return chosen, left
}
