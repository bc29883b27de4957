package main

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// A schedule says when a step runs.
type schedule int

const (
	always     schedule = iota // in every CI run
	background                 // in every CI run, at a low priority beside the others
	rotated                    // in CI if it fits the budget, and in the release check
	release                    // only in the release check
)

// A step is one check. It runs its script, or without one `go test` on its selection.
type step struct {
	name   string
	when   schedule
	cost   time.Duration // wall time on two cores, with the build cache that the required steps leave
	script string

	// The selection of tests. With a script, it states which tests that script runs.
	packages string // patterns relative to the repository, separated by spaces
	tag      string
	run      string
	skip     string
	groups   string // of package tier

	runner string // replaces "go test"
	args   string // follow the packages

	// resumes selects the tests that the step "tests" has not compiled, or has skipped for one of the groups.
	resumes bool
}

// command returns the step's shell command.
func (s step) command() string {
	if s.script != "" {
		return s.script
	}
	// The timeout of go test comes first, because it prints the stacks.
	words := []string{cmp.Or(s.runner, "go test -json"), "-count 1 -timeout", (s.timeout() - 5*time.Minute).String()}
	for _, option := range [][2]string{{"-tags", s.tag}, {"-run", s.run}, {"-skip", s.skip}} {
		if option[1] != "" {
			words = append(words, option[0], quote(option[1]))
		}
	}
	return strings.TrimSpace(strings.Join(append(words, s.packages, s.args), " "))
}

// timeout is the time after which the step counts as hung. It allows for an empty build cache.
func (s step) timeout() time.Duration { return 10*time.Minute + 4*s.cost }

func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// matches reports whether a package, such as "./store/dsn", matches one of the patterns.
func matches(patterns, pkg string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		parent, recursive := strings.CutSuffix(pattern, "/...")
		return pkg == parent || recursive && strings.HasPrefix(pkg, parent+"/")
	})
}

// scheduled returns the steps that have one of the schedules.
func scheduled(steps []step, when ...schedule) []step {
	return slices.DeleteFunc(slices.Clone(steps), func(s step) bool { return !slices.Contains(when, s.when) })
}
