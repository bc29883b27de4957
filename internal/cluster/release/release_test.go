package release

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestCheckJoin(t *testing.T) {
	for _, tt := range []struct {
		older, newer string
		ok           bool
	}{
		{"0.5.0", "0.5.0", true},
		{"0.5.0", "0.5.3", true},
		{"", "0.5.0", true},
		{"", "", true},
		{"0.5.0", "0.6.9", true},
		{"0.5.9", "0.6.0-rc1", true},
		{"0.9.0", "0.10.0", true},
		{"0.14.0", "0.15.0", true},
		{"0.14.0", "1.0.0", true},
		{"1.0.0", "1.1.0", true},
		{"", "0.6.0", false},
		{"nonsense", "0.6.0", false},
		{"0.5.9", "0.7.0", false},
		{"0.20.0", "0.200.0", false},
		{"0.14.0", "1.1.0", false},
		{"0.15.0", "1.15.0", false},
		{"1.9.0", "3.0.0", false},
	} {
		up, down := CheckJoin(tt.newer, tt.older), CheckJoin(tt.older, tt.newer)
		if (up == nil) != tt.ok || (down == nil) != tt.ok {
			t.Errorf("%q and %q: the newer joins with %v, the older with %v; want accepted: %v", tt.older, tt.newer, up, down, tt.ok)
			continue
		}
		for err, advice := range map[error]string{up: "upgrade the cluster through", down: "upgrade this node"} {
			for _, want := range []string{Label(tt.older), tt.newer, advice, "stop all nodes"} {
				if err != nil && !strings.Contains(err.Error(), want) {
					t.Errorf("%q lacks %q", err, want)
				}
			}
		}
	}
}

func TestReleasesOfAnOlderProtocolNeedAFullStop(t *testing.T) {
	for _, older := range []string{"", "0.11.0", "0.13.0", "0.13.9"} {
		for _, newer := range []string{"0.14.0", "0.15.0", "1.0.0"} {
			for _, err := range []error{CheckJoin(older, newer), CheckJoin(newer, older)} {
				if err == nil || !strings.Contains(err.Error(), FullStopAdvice) {
					t.Errorf("%q and %q: got %v, want %q", older, newer, err, FullStopAdvice)
				}
			}
		}
	}
}

// This fails when a release is added to the changelog and Current is not raised, and when the first
// release of a major version has not been told which one precedes it.
func TestCurrentFollowsOnlyTheLastRelease(t *testing.T) {
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	headings := regexp.MustCompile(`(?m)^## ([0-9.]+) \(commit `).FindAllSubmatch(changelog, -1)
	last := string(headings[0][1])
	if last == Current {
		t.Errorf("Current is %s, which is already released", Current)
	}
	if !parse(last).precedes(parse(Current)) {
		t.Errorf("Current is %s, which does not follow %s", Current, last)
	}
	for _, heading := range headings {
		earlier := string(heading[1])
		if parse(earlier) == parse(last) {
			continue
		}
		if CheckJoin(Current, earlier) == nil {
			t.Errorf("%s may join %s, want only %s", Current, earlier, last)
		}
	}
}
