package main

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A job is one check. It runs its script, or else `go test` on its selection of tests.
type job struct {
	name, script string

	// The selection. With a script, it states which tests that script runs. The groups are those of package tier.
	packages, except, tag, run, skip, groups string // only .ci/race reads except

	runner string // replaces "go test"
	args   string // follow the packages
}

// A list has two sequences of jobs, which run side by side. The background has a lower priority, so
// it computes while the tests of the foreground wait in real time.
type list struct {
	foreground, background []job
	niceness               int // of the background
}

func (l list) jobs() []job { return slices.Concat(l.foreground, l.background) }

// choose returns the jobs that match patterns such as "faults-*", or without patterns a whole list.
func choose(forRelease bool, patterns []string) (named list, _ error) {
	if len(patterns) == 0 {
		return map[bool]list{false: commit, true: release}[forRelease], nil
	}
	for _, pattern := range patterns {
		found := slices.DeleteFunc(slices.Concat(commit.jobs(), release.jobs()), func(j job) bool {
			ok, _ := path.Match(pattern, j.name) // a malformed pattern matches nothing
			return !ok
		})
		if len(found) == 0 {
			return list{}, fmt.Errorf("no job is named %q: .ci/run -list '*' prints them", pattern)
		}
		named.foreground = append(named.foreground, found...)
	}
	return named, nil
}

func (j job) command() string {
	words := []string{cmp.Or(j.runner, "go test -json"), "-count 1 -timeout 30m"}
	for _, option := range [][2]string{{"-tags", j.tag}, {"-run", j.run}, {"-skip", j.skip}} {
		if option[1] != "" {
			words = append(words, option[0], "'"+strings.ReplaceAll(option[1], "'", `'\''`)+"'")
		}
	}
	return cmp.Or(j.script, strings.Join(append(words, j.packages, j.args), " "))
}

// only returns a job that selects the given tests and subtests.
func (j job) only(tests []testID) job {
	var packages, whole, patterns []string
	for _, id := range tests {
		packages = append(packages, id.pkg)
		if strings.Contains(id.name, "/") {
			patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(id.name), "/", "$/^")+"$")
		} else {
			whole = append(whole, id.name)
		}
	}
	// go test uses the first alternative that fits, so a test must precede the subtests of a namesake.
	slices.Sort(patterns)
	if len(whole) > 0 {
		patterns = slices.Insert(patterns, 0, "^("+strings.Join(whole, "|")+")$")
	}
	slices.Sort(packages)
	j.packages, j.run = strings.Join(slices.Compact(packages), " "), strings.Join(patterns, "|")
	return j
}
