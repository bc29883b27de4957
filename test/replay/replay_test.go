//go:build acceptance

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/replay"
)

// The fault in testdata/first shows in one schedule of two.
const enough = 40

func TestFaultOfScheduleIsFoundAndReplayed(t *testing.T) {
	p := built(t, "./testdata/first")
	failures := 0
	for seed := range uint64(enough) {
		r := sameAgain(t, p, seed)
		if r.Passed == strings.Contains(r.Log, "the writer came first") {
			t.Fatalf("seed %d: %+v", seed, r)
		}
		if !r.Passed {
			failures++
		}
	}
	if failures == 0 || failures == enough {
		t.Errorf("%d of %d seeds fail, want some", failures, enough)
	}
}

// One of the two fault tests has TLS.
func TestStormOfWholeNodesIsReplayed(t *testing.T) {
	p := built(t, "../stormtest")
	for _, storm := range []string{"1", "3"} {
		args := []string{"-test.run=TestStormOfWholeNodes", "-test.v", "-seed=" + storm}
		a, b := sameAgain(t, p, 7, args...), sameAgain(t, p, 8, args...)
		if a.Trace == b.Trace || !a.Passed || !b.Passed {
			t.Errorf("storm %s: want two passes with different traces, got\n%+v\n%+v", storm, a, b)
		}
	}
}

func TestRunHasALimit(t *testing.T) {
	var out strings.Builder
	err := run(t.Context(), []string{"-within", "50ms", "./testdata/first", "-test.count=1000000000"}, &out)
	if err == nil || !strings.Contains(out.String(), "-within") {
		t.Errorf("got %v, want a failure that names -within:\n%.2000s", err, &out)
	}
}

func TestStopsAtFailure(t *testing.T) {
	var out strings.Builder
	err := run(t.Context(), []string{"-seeds", "40", "./testdata/first"}, &out)
	for _, want := range []string{"again: go run ./test/replay -seed ", "came first"} {
		if err == nil || strings.Count(out.String(), want) != maxFailures {
			t.Errorf("got %v, want %q %d times in:\n%s", err, want, maxFailures, &out)
		}
	}
}

func TestNoSuchPackage(t *testing.T) {
	err := run(t.Context(), []string{"./testdata/nowhere"}, t.Output())
	if err == nil || !strings.Contains(err.Error(), "testdata/nowhere") {
		t.Errorf("got %v, want an error that names the package", err)
	}
}

func TestCommandLine(t *testing.T) {
	o, err := parse([]string{"-seed", "7", "-seeds", "3", "./some", "-test.run", "TestA|TestB"})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := o.again(9), "go run ./test/replay -seed 9 ./some -test.run 'TestA|TestB'"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	_, err = parse([]string{"-seed", "7"})
	if err == nil || !strings.Contains(err.Error(), "package") {
		t.Errorf("without a package: got %v", err)
	}
}

func TestAPassThatProvesNothingFails(t *testing.T) {
	for want, results := range map[string][]replay.Result{
		"differs":  {{Passed: true, Trace: "a"}, {Passed: true, Trace: "b"}},
		"no trace": {{Passed: true}, {Passed: true}},
		"no test":  {{Passed: true, Log: "testing: warning: no tests to run\n"}},
	} {
		if _, got := firstProblem(results); !strings.Contains(got, want) {
			t.Errorf("%+v: got the problem %q, want %q", results, got, want)
		}
	}
}

func built(t *testing.T, pkg string) *replay.Program {
	t.Helper()
	p, err := replay.Build(t.Context(), t.TempDir(), pkg, nil)
	if err != nil {
		t.Fatal(err)
	}
	if p.Inexact != nil {
		t.Fatalf("the edits of the runtime do not fit: %v", p.Inexact)
	}
	return p
}

// sameAgain runs a seed twice, and checks that the runs are equal.
func sameAgain(t *testing.T, p *replay.Program, seed uint64, args ...string) replay.Result {
	t.Helper()
	var results [2]replay.Result
	for i := range results {
		var err error
		results[i], err = p.Run(t.Context(), replay.Run{Seed: seed, Args: args, Timeout: 5 * time.Minute})
		if err != nil {
			t.Fatal(err)
		}
	}
	a, b := results[0], results[1]
	if a.Trace == "" || a.Trace != b.Trace || a.Passed != b.Passed {
		t.Errorf("seed %d: first %+v\nthen %+v", seed, a, b)
	}
	return a
}
