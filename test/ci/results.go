package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

type testID struct{ pkg, name string }

// results reads a job's output. It records the events of `go test -json`, and prints what a plain
// `go test` would. Other lines pass through.
type results struct {
	out     io.Writer
	partial []byte            // an unfinished line
	running map[testID][]byte // the output of tests without a result
	ended   map[testID]string // the group for which a test was skipped, or ""

	sawEvent, sawPass bool
}

func newResults(out io.Writer) *results {
	return &results{out: out, running: map[testID][]byte{}, ended: map[testID]string{}}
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

var skippedForGroup = regexp.MustCompile(tier.SkipPrefix + `\w+`)

func (r *results) read(line []byte) {
	var e struct{ Action, Package, Test, Output string }
	err := json.Unmarshal(line, &e)
	if err != nil || e.Action == "" {
		fmt.Fprintf(r.out, "%s\n", line)
		return
	}
	r.sawEvent = true
	if e.Test == "" {
		if e.Output != "PASS\n" && !strings.HasPrefix(e.Output, "?") {
			fmt.Fprint(r.out, e.Output)
		}
		return
	}
	id := testID{e.Package, e.Test}
	switch e.Action {
	case "pass":
		r.ended[id], r.sawPass = "", true
	case "skip":
		r.ended[id] = strings.TrimPrefix(string(skippedForGroup.Find(r.running[id])), tier.SkipPrefix)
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
func (r *results) check(j job, wanted []testID) (err error) {
	if r.sawEvent && !r.sawPass {
		return errors.New("no test has run")
	}
	skipped := r.skippedFor(j)
	for _, id := range wanted {
		if _, ended := r.ended[id]; !ended || slices.Contains(skipped, id) {
			err = errors.Join(err, fmt.Errorf("%s of %s has not run", id.name, id.pkg))
		}
	}
	return err
}

// skippedFor returns the tests that were skipped for one of a job's groups.
func (r *results) skippedFor(j job) (tests []testID) {
	for id, group := range r.ended {
		if slices.Contains(strings.Split(j.groups, ","), group) {
			tests = append(tests, id)
		}
	}
	return tests
}
