package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func names(candidates []candidate) (all []string) {
	for _, c := range candidates {
		all = append(all, c.name)
	}
	return all
}

func TestEveryRotatedStepGetsItsTurnWithinTheBudget(t *testing.T) {
	all, turns := scheduled(steps, rotated), map[string]int{}
	for commit := range 200 {
		chosen, left := choose(all, nil, fmt.Sprint(commit), budget)
		var cost time.Duration
		for _, c := range chosen {
			cost += c.cost
			turns[c.name]++
		}
		if cost > budget || len(chosen)+len(left) != len(all) {
			t.Fatalf("commit %d gets %v for %v, and leaves out %v", commit, names(chosen), cost, names(left))
		}
	}
	if len(turns) != len(all) {
		t.Errorf("of %d steps, these were chosen: %v", len(all), turns)
	}
}

func TestChangedPackagesComeFirstAndThenTheirImporters(t *testing.T) {
	g := graph{".": {}, "./a": {}, "./b": {deps: []string{"./a"}}, "./c": {testImports: []string{"./b"}}, "./d": {}}
	for file, want := range map[string]map[string]impact{
		"a/a.go":         {"./a": changed, "./b": importer, "./c": importer},
		"a/ui/page.js":   {"./a": changed, "./b": importer, "./c": importer},
		"a/a_test.go":    {"./a": changed},
		"a/README.md":    {},
		"docs/image.png": {},
	} {
		if got := g.impacts([]string{file}); !maps.Equal(got, want) {
			t.Errorf("%s affects %v, want %v", file, got, want)
		}
	}
	all := []step{{name: "d", packages: "./d", cost: sec}, {name: "b", packages: "./b", cost: sec}, {name: "a", packages: "./a/...", cost: sec}}
	for commit := range 10 {
		chosen, _ := choose(all, g.impacts([]string{"a/a.go"}), fmt.Sprint(commit), 2*sec)
		if got := names(chosen); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("commit %d gets %v, want a and b", commit, got)
		}
	}
}

func TestAHungStepFailsOrIsNeverStarted(t *testing.T) {
	for cost, fits := range map[time.Duration]bool{10 * sec: true, 30 * sec: true, 31 * sec: false, 50 * sec: false, 70 * sec: false} {
		synctest.Test(t, func(t *testing.T) {
			started := false
			hang := func(ctx context.Context, _ step) error {
				started = true
				<-ctx.Done()
				return context.Cause(ctx)
			}
			late, err := runUntil(t.Context(), hang, []candidate{{step: step{cost: cost}}}, time.Now().Add(time.Minute))
			if started != fits || errors.Is(err, errHung) != fits || (len(late) == 0) != fits {
				t.Errorf("cost %v: started %v, left out %d, error %v; want it to start and fail: %v", cost, started, len(late), err, fits)
			}
		})
	}
}

func TestReleaseCheckResumes(t *testing.T) {
	dir := t.TempDir()
	for i, c := range []struct {
		tree, failing string
		keep          bool
		want          string
	}{
		{tree: "1", failing: "b", want: "abc"},
		{tree: "1", want: "b"},
		{tree: "1"},
		{tree: "2", failing: "a", want: "abc"},
		{tree: "3", keep: true, want: "a"},
	} {
		ran := ""
		run := func(_ context.Context, s step) error {
			ran += s.name
			if s.name == c.failing {
				return errors.New("failed")
			}
			return nil
		}
		err := progress{dir, c.tree, c.keep}.runRemaining(t.Context(), io.Discard, run, []step{{name: "a"}, {name: "b"}, {name: "c"}})
		if ran != c.want || (err != nil) != (c.failing != "") {
			t.Errorf("round %d ran %q with the error %v, want %q", i, ran, err, c.want)
		}
	}
}

func TestPartsOfTheSteps(t *testing.T) {
	for patterns, want := range map[string]string{"": "a1a2b", "b a*": "ba1a2", "b c": ""} {
		part, err := matching([]step{{name: "a1"}, {name: "a2"}, {name: "b"}}, strings.Fields(patterns))
		got := ""
		for _, s := range part {
			got += s.name
		}
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%q selects %q with the error %v, want %q", patterns, got, err, want)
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
	if plain.check(nil) == nil {
		t.Error("a step passes although no test has run")
	}
	report(plain, "TestB", "needs TROUPE_TESTS=long", "skip")
	s, wanted := plain.resume(step{groups: servers})
	if s.run != "^TestA$/^on_pg$" || s.packages != "p" {
		t.Errorf("the command is %s", s.command())
	}
	second := report(newResults(io.Discard), "TestA", "", "pass")
	if second.check(wanted) == nil {
		t.Error("a step passes without the skipped subtest")
	}
	if err := report(second, "TestA/on_pg", "", "pass").check(wanted); err != nil {
		t.Error(err)
	}
}

func TestTestsBehindTheTagMustRun(t *testing.T) {
	s, wanted := newResults(io.Discard).resume(step{groups: servers}, testID{"p", "TestA"}, testID{"p", "TestB"})
	if s.run != "^(TestA|TestB)$" || s.packages != "p" {
		t.Errorf("the command is %s", s.command())
	}
	if report(newResults(io.Discard), "TestA", "", "pass").check(wanted) == nil {
		t.Error("a step passes without TestB")
	}
}

func TestOnlyFailedAndUnfinishedTestsPrint(t *testing.T) {
	var out strings.Builder
	r := newResults(&out)
	for _, action := range []string{"pass", "fail", "skip", "pause"} {
		report(r, action, action+";", action)
	}
	r.flush()
	if got := out.String(); got != "fail;pause;" || !r.failed {
		t.Errorf("printed %q; failed: %t", got, r.failed)
	}
}
