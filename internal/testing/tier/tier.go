// Package tier keeps costly tests out of a plain `go test`. Such a test names its group, and runs
// only if the variable TROUPE_TESTS lists that group.
//
// A file of costly tests has the constraint "full || acceptance", so that a plain `go test` does not even compile it.
package tier

import (
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Variable names the environment variable that lists groups, separated by commas.
const Variable = "TROUPE_TESTS"

// A Group is a reason why a test is costly.
type Group string

// The groups. CI runs the first four, and the release check the others.
const (
	Full      Group = "full"      // is too slow for a plain go test; the build tag of that name and any other group enable it
	Postgres  Group = "postgres"  // starts PostgreSQL or PgBouncer
	Browser   Group = "browser"   // starts Chromium
	Processes Group = "processes" // builds programs, or runs them in real time
	Faults    Group = "faults"    // kills and freezes processes under load
	Long      Group = "long"      // has many seeds or much data
)

// Groups lists all groups.
var Groups = []Group{Full, Postgres, Browser, Processes, Faults, Long}

// SkipPrefix is followed by the group in the message of a skipped test.
const SkipPrefix = "needs " + Variable + "="

// Enabled reports whether the tests of a group run. It panics if the variable has an unknown name,
// because the tests that were asked for would pass without running.
func Enabled(g Group) bool {
	groups, err := parse(os.Getenv(Variable))
	if err != nil {
		panic(err)
	}
	if g == Full && (len(groups) > 0 || slices.Contains(tags(), string(Full))) {
		return true
	}
	return slices.Contains(groups, g) || slices.Contains(tags(), "acceptance") && g != Long
}

// tags returns the test's build tags. With a constant, each tag would compile every importing package again.
var tags = sync.OnceValue(func() []string {
	info, ok := debug.ReadBuildInfo()
	for i := 0; ok && i < len(info.Settings); i++ {
		if info.Settings[i].Key == "-tags" {
			return strings.Split(info.Settings[i].Value, ",")
		}
	}
	return nil
})

// parse returns the listed groups and those that they imply.
func parse(list string) ([]Group, error) {
	var groups []Group
	for name := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		switch g := Group(name); {
		case name == "all":
			groups = append(groups, Groups...)
		case g == Faults:
			groups = append(groups, g, Postgres, Browser, Processes)
		case g == Browser:
			groups = append(groups, g, Processes)
		case slices.Contains(Groups, g):
			groups = append(groups, g)
		default:
			return nil, fmt.Errorf("%s has the unknown group %q: use all, or some of %v", Variable, name, Groups)
		}
	}
	return groups, nil
}

// Need skips the test unless its group is enabled. A benchmark always runs, since it was asked for.
func Need(t testing.TB, g Group) {
	t.Helper()
	_, benchmark := t.(*testing.B)
	if !benchmark && !Enabled(g) {
		t.Skip(SkipPrefix + string(g))
	}
}

// Size returns full if the group Long is enabled, and small otherwise.
func Size[T any](small, full T) T {
	if Enabled(Long) {
		return full
	}
	return small
}

// Short reports whether a test uses its smallest size: without the group Long, or with -short.
func Short() bool { return testing.Short() || !Enabled(Long) }

// Program needs the group Processes, and returns the path of the first program that is installed.
// The test fails if there is none.
func Program(t testing.TB, names ...string) string {
	t.Helper()
	Need(t, Processes)
	for _, name := range names {
		path, err := exec.LookPath(name)
		if err == nil {
			return path
		}
	}
	t.Fatalf("%s is not installed: .ci/provision installs it", names[0])
	return ""
}

// Chromium needs the group Browser, and returns the path of Chromium or Chrome.
func Chromium(t testing.TB) string {
	t.Helper()
	Need(t, Browser)
	return Program(t, "chromium", "chromium-browser", "google-chrome")
}
