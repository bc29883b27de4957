package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/inventory"
)

// soaks are the targets of the Makefile that run tests which no list has.
var soaks = []job{
	{name: "cassandra-large", tag: acceptance, packages: "./store/cassandra", run: "^TestCassandra$"},
	{name: "cassandra-paxos-v1", tag: acceptance, packages: "./store/cassandra", run: "^TestCassandra"},
	{name: "cassandra-replicas", tag: acceptance, packages: "./store/cassandra", run: "^TestReplicas"},
	{name: "cassandra-scaling", tag: acceptance, packages: "./store/cassandra/internal/costs", run: "^TestScaling"},
	{name: "race-long", runner: ".ci/race", packages: "./test/overload"},
}

// selects reports whether a job runs the test, or some of its subtests.
func (j job) selects(t inventory.Test) bool {
	hasPackage := func(pattern string) bool {
		parent, recursive := strings.CutSuffix(pattern, "/...")
		return t.Package == parent || recursive && strings.HasPrefix(t.Package, parent+"/") && (parent != "." || !t.OtherModule)
	}
	inPackages := slices.ContainsFunc(strings.Fields(j.packages), hasPackage) && !slices.ContainsFunc(strings.Fields(j.except), hasPackage)
	run, _, _ := strings.Cut(j.run, "/")
	matches := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(t.Name) }
	return inPackages && j.tag == t.Tag && matches(run) && (j.skip == "" || !matches(j.skip))
}

// lacks returns what no job gives the test.
func lacks(t inventory.Test) []string {
	needs := append([]string{"any job"}, t.Needs...)
	if strings.HasPrefix(t.Name, "Example") && t.Full {
		needs = append(needs, "a file without a tag")
	}
	if strings.HasPrefix(t.Name, "Fuzz") {
		needs = append(needs, "fuzzing")
	}
	if !t.OtherModule && t.Tag == "" {
		needs = append(needs, "race")
	}
	for _, j := range slices.DeleteFunc(slices.Concat(commit.jobs(), release.jobs(), soaks), func(j job) bool { return !j.selects(t) }) {
		given := append(strings.Split(j.groups, ","), "any job", "make "+j.name)
		switch {
		case j.runner == ".ci/race": // it has -short, and leaves some packages out
			given = []string{"race"}
		case j.name == "fuzz":
			given = []string{"fuzzing"}
		case j.tag == acceptance:
			given = append(given, "postgres", "browser", "processes", "faults", "full")
		}
		needs = slices.DeleteFunc(needs, func(n string) bool { return slices.Contains(given, n) })
	}
	return needs
}

func TestEveryTestBelongsToATier(t *testing.T) {
	tests, err := inventory.Read(os.DirFS("../.."))
	if err != nil || len(tests) < 1000 {
		t.Fatalf("found %d tests: %v", len(tests), err)
	}
	for _, test := range tests {
		if missing := lacks(test); len(missing) > 0 {
			t.Errorf("%s of %s lacks %q: add it to test/ci/lists.go", test.Name, test.Package, missing)
		}
	}
}

func TestATestWithoutATierIsFound(t *testing.T) {
	tests, err := inventory.Read(os.DirFS("testdata"))
	var got []string
	for _, test := range append(tests, inventory.Test{Package: "./new", Name: "TestNew", OtherModule: true}) {
		got = append(got, lacks(test)...)
	}
	if want := []string{"a file without a tag", "faults", "any job", "make other", "any job"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("the tests lack %q, with the error %v; want %q", got, err, want)
	}
}
