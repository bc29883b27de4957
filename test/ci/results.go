package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

type testID struct{ pkg, name string }

// results reads a step's output. It records the events of `go test -json`, and prints what a plain
// `go test` would. Other lines pass through.
type results struct {
	out     io.Writer
	partial []byte            // an unfinished line
	running map[testID][]byte // the output of tests without a result
	ended   map[testID]bool   // passed, or skipped for another reason than a group
	skipped map[testID]tier.Group
	passed  int
	failed  bool
	events  int
}

func newResults(out io.Writer) *results {
	return &results{out: out, running: map[testID][]byte{}, ended: map[testID]bool{}, skipped: map[testID]tier.Group{}}
}

func (r *results) Write(p []byte) (int, error) {
	r.partial = append(r.partial, p...)
	for {
		line, rest, complete := bytes.Cut(r.partial, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		r.read(line)
		r.partial = rest
	}
}

var skippedForGroup = regexp.MustCompile(tier.SkipPrefix + `(\w+)`)

// failure does not match a crash of the race detector itself, after which .ci/race repeats the package.
var failure = regexp.MustCompile(`^(--- FAIL|panic:|fatal error:|WARNING: DATA RACE|FAIL.* failed\]$)`)

func (r *results) read(line []byte) {
	var e struct{ Action, Package, Test, Output string }
	err := json.Unmarshal(line, &e)
	if err != nil || e.Action == "" {
		r.failed = r.failed || failure.Match(line)
		fmt.Fprintf(r.out, "%s\n", line)
		return
	}
	r.events++
	r.failed = r.failed || e.Action == "fail"
	if e.Test == "" {
		if e.Output != "PASS\n" && !strings.HasPrefix(e.Output, "?") {
			fmt.Fprint(r.out, e.Output)
		}
		return
	}
	id := testID{e.Package, e.Test}
	switch e.Action {
	case "pass":
		r.passed++
		r.ended[id] = true
	case "skip":
		if m := skippedForGroup.FindSubmatch(r.running[id]); m != nil {
			r.skipped[id] = tier.Group(m[1])
		} else {
			r.ended[id] = true
		}
	case "fail":
		fmt.Fprintf(r.out, "%s", r.running[id])
	default:
		r.running[id] = append(r.running[id], e.Output...)
		return
	}
	delete(r.running, id)
}

// flush prints the output of tests that a crash or a deadline has ended.
func (r *results) flush() {
	for _, text := range r.running {
		fmt.Fprintf(r.out, "%s", text)
	}
	fmt.Fprintf(r.out, "%s", r.partial)
}

// check returns an error if `go test` has succeeded without running the tests that were meant.
func (r *results) check(wanted []testID) error {
	if r.events > 0 && r.passed == 0 {
		return errors.New("no test has run")
	}
	var errs []error
	for _, id := range wanted {
		later := r.skipped[id] == tier.Faults || r.skipped[id] == tier.Long
		if !r.ended[id] && !later {
			errs = append(errs, fmt.Errorf("%s of %s has not run", id.name, id.pkg))
		}
	}
	return errors.Join(errs...)
}

// resume makes a step select the wanted tests and those that were skipped for one of its groups, and returns them all.
func (r *results) resume(s step, wanted ...testID) (step, []testID) {
	for id, group := range r.skipped {
		if slices.Contains(strings.Split(s.groups, ","), string(group)) {
			wanted = append(wanted, id)
		}
	}
	packages := map[string]bool{}
	var whole, patterns []string
	for _, id := range wanted {
		packages[id.pkg] = true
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
	s.packages, s.run = strings.Join(slices.Sorted(maps.Keys(packages)), " "), strings.Join(patterns, "|")
	return s, wanted
}
