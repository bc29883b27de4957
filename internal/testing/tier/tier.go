// Package tier keeps costly tests out of a plain `go test`. Such a test names its group, and runs
// only if the variable TROUPE_TESTS lists that group.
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

// The groups. CI always runs the first three, and the others in rotation.
const (
	Postgres  Group = "postgres"  // starts PostgreSQL or PgBouncer
	Browser   Group = "browser"   // starts Chromium
	Processes Group = "processes" // builds programs, or runs them in real time
	Faults    Group = "faults"    // kills and freezes processes under load
	Long      Group = "long"      // has many seeds or much data
)

// Groups lists all groups.
var Groups = []Group{Postgres, Browser, Processes, Faults, Long}

// SkipPrefix is followed by the group in the message of a skipped test.
const SkipPrefix = "needs " + Variable + "="

// Enabled reports whether the tests of a group run. It panics if the variable has an unknown name,
// because the tests that were asked for would pass without running.
func Enabled(g Group) bool {
	groups, err := parse(os.Getenv(Variable))
	if err != nil {
		panic(err)
	}
	return slices.Contains(groups, g) || acceptance() && g != Long
}

// acceptance reports whether the test has that build tag, which asks for servers and processes. A constant
// would make the tag compile every importing package again.
var acceptance = sync.OnceValue(func() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), "acceptance")
	})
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
