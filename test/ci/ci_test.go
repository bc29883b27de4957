package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAllJobsRunSideBySideAlsoAfterAHungOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, l := time.Now(), list{foreground: []job{{name: "a"}, {name: "b"}}, background: []job{{name: "c"}}}
		err := l.run(t.Context(), io.Discard, func(ctx context.Context, _ job, _ int, _ io.Writer) error {
			<-ctx.Done()
			return context.Cause(ctx)
		})
		if !errors.Is(err, errHung) || strings.Count(err.Error(), ".ci/run") != 3 || time.Since(began) != 2*time.Hour {
			t.Errorf("after %v: %v; want three failures after two hours", time.Since(began), err)
		}
	})
}

func TestJobsAreChosenByName(t *testing.T) {
	for patterns, want := range map[string]int{"": len(release.jobs()), "tests postgres-*": 3, "tests unknown": 0} {
		got, err := choose(true, strings.Fields(patterns))
		if len(got.jobs()) != want || (err != nil) != (want == 0) {
			t.Errorf("%q selects %v with the error %v, want %d jobs", patterns, got, err, want)
		}
	}
}

func report(r *results, name, output, action string) *results {
	const event = `{"Action":%q,"Package":"p","Test":%q,"Output":%q}` + "\n"
	fmt.Fprintf(r, event+event, "output", name, output, action, name, "")
	return r
}

func TestSkippedTestsMustRunWithTheirGroup(t *testing.T) {
	plain := report(newResults(io.Discard), "TestA/on_pg", "needs TROUPE_TESTS=postgres", "skip")
	if plain.check(job{}, nil) == nil {
		t.Error("a job passes although no test has run")
	}
	report(plain, "TestB", "needs TROUPE_TESTS=long", "skip")
	wanted := plain.skippedFor(job{groups: servers})
	s := job{groups: servers}.only(wanted)
	if s.run != "^TestA$/^on_pg$" || s.packages != "p" {
		t.Errorf("the command is %s", s.command())
	}
	second := report(newResults(io.Discard), "TestA", "", "pass")
	if second.check(s, wanted) == nil {
		t.Error("a job passes without the skipped subtest")
	}
	if err := report(second, "TestA/on_pg", "", "pass").check(s, wanted); err != nil {
		t.Error(err)
	}
}

func TestTestsBehindTheTagMustRun(t *testing.T) {
	wanted := []testID{{"p", "TestA"}, {"p", "TestB"}}
	s := job{groups: servers}.only(wanted)
	if s.run != "^(TestA|TestB)$" || s.packages != "p" {
		t.Errorf("the command is %s", s.command())
	}
	if report(newResults(io.Discard), "TestA", "", "pass").check(s, wanted) == nil {
		t.Error("a job passes without TestB")
	}
}

func TestOnlyFailedAndUnfinishedTestsPrint(t *testing.T) {
	var out strings.Builder
	r := newResults(&out)
	for _, action := range []string{"pass", "fail", "skip", "pause"} {
		report(r, action, action+";", action)
	}
	r.flush()
	if got := out.String(); got != "fail;pause;" {
		t.Errorf("printed %q", got)
	}
}
