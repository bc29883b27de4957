package cron_test

import (
	"archive/zip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // has every zone that zones lists

	"github.com/troupe-go/troupe/deliver/cron"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestKnownTimes(t *testing.T) {
	for _, tt := range []struct{ expression, zone, after, want string }{
		{"0 9 * * FRI", "Africa/Cairo", "2027-04-23T07:00:00Z", "2027-04-30T06:00:00Z"},
		{"45 3 * * *", "Pacific/Chatham", "2027-04-03T00:00:00Z", "2027-04-03T15:00:00Z"},
		{"45 3 * * *", "Pacific/Chatham", "2027-09-25T00:00:00Z", "2027-09-25T14:00:00Z"},
		{"@daily", "America/Santiago", "2027-09-04T12:00:00Z", "2027-09-05T04:00:00Z"},  // midnight is skipped
		{"0 9 * * FRI", "Pacific/Apia", "2011-12-28T00:00:00Z", "2011-12-30T19:00:00Z"}, // so is this whole day
		{"0 0 29 2 *", "", "2096-03-01T00:00:00Z", "2104-02-29T00:00:00Z"},
		{"0 12 1 1 *", "Europe/Berlin", "2040-12-31T12:00:00Z", "2041-01-01T11:00:00Z"},
		{"0 0 * * 7", "", "2027-01-01T00:00:00Z", "2027-01-03T00:00:00Z"},
		{"0 0 */10 * MON", "", "2027-01-01T00:00:00Z", "2027-01-04T00:00:00Z"},
		{"0 22-2 ? * FRI-MON", "", "2027-01-05T00:00:00Z", "2027-01-08T00:00:00Z"},
		{"* * * * *", "", "2027-01-01T00:00:59.9Z", "2027-01-01T00:01:00Z"},
		{"@every 90s", "", "2027-01-01T00:00:00.5Z", "2027-01-01T00:01:30Z"},
	} {
		after, _ := time.Parse(time.RFC3339, tt.after)
		if got, err := cron.Schedule(tt.expression, tt.zone).Next(after); err != nil || got.UTC().Format(time.RFC3339) != tt.want {
			t.Errorf("%q in %s after %s: got %v, %v; want %s", tt.expression, tt.zone, tt.after, got.UTC(), err, tt.want)
		}
	}
	// The calendar has no rules for the extensions that the parser can be told to accept.
	for _, expression := range []string{"0 0 30 2 *", "*/60 * * * *", "H * * * *", "0 0 9 * * *", "0 0 L * *", "0 0 15W * *", "0 0 * * FRI#2", "0 0 * * FRI#L", "@triggered"} {
		if got, err := cron.Schedule(expression, "Pacific/Chatham").Next(time.Now()); err == nil {
			t.Errorf("%q: got %v, want an error", expression, got)
		}
	}
}

// Each row of the manual's table of the dialect names exactly the days of the week on which its expression runs.
func TestTheManualDescribesTheDialect(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/messages-and-reminders.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `(0 9 .*?)` \\|(.*?)\\|").FindAllStringSubmatch(string(manual), -1)
	if len(rows) == 0 || rows[0][1] != "0 9 * * 1/2" {
		t.Fatalf("the manual has the rows %q, want 0 9 * * 1/2 first", rows)
	}
	for _, row := range rows {
		for day := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC); day.Day() < 11; day = day.AddDate(0, 0, 1) {
			next, err := cron.Schedule(row[1], "").Next(day.Add(-time.Hour))
			if want := strings.Contains(row[2], day.Weekday().String()); err != nil || next.Equal(day) != want {
				t.Errorf("%q on %v: the next time is %v, %v; the manual says%s", row[1], day.Weekday(), next, err, row[2])
			}
		}
	}
}

// zones lists the time zone database of the Go installation.
func zones(t *testing.T) (names []string) {
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	archive, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "zoneinfo.zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	for _, f := range archive.File {
		names = append(names, f.Name)
	}
	return names
}

// A rule is an expression, and its meaning as a test of a wall time.
type rule struct {
	expression string
	hourly     bool
	matches    func(wall time.Time) bool
}

func rules(change time.Time) []rule {
	all := []rule{
		{"0,40 * * * *", true, func(w time.Time) bool { return w.Minute()%40 == 0 }},
		{"15 * * * *", true, func(w time.Time) bool { return w.Minute() == 15 }},
		{"10,45 0-4,23 * * *", false, func(w time.Time) bool { return (w.Minute() == 10 || w.Minute() == 45) && (w.Hour()+1)%24 <= 5 }},
	}
	for _, hour := range []int{0, 1, 2, 3, 9, 23} {
		for _, minute := range []int{0, 45} {
			at := func(w time.Time) bool { return w.Hour() == hour && w.Minute() == minute }
			all = append(all,
				rule{fmt.Sprintf("%d %d * * *", minute, hour), false, at},
				rule{fmt.Sprintf("%d %d * * %d", minute, hour, change.Weekday()), false, func(w time.Time) bool { return at(w) && w.Weekday() == change.Weekday() }})
		}
	}
	return all
}

const step = 5 * time.Minute // divides every offset and every minute in rules

// oracle watches a zone's clock from start to end and returns when the rule runs.
func oracle(r rule, zone *time.Location, start, end time.Time) (runs []time.Time) {
	wallAt := func(t time.Time) time.Time {
		_, offset := t.In(zone).Zone()
		return t.UTC().Add(time.Duration(offset) * time.Second)
	}
	latest := wallAt(start)
	for t := start.Add(step); t.Before(end); t = t.Add(step) {
		wall := wallAt(t)
		for skipped, late := latest.Add(step), t; skipped.Before(wall); skipped, late = skipped.Add(step), late.Add(step) {
			if r.matches(skipped) {
				runs = append(runs, late)
			}
		}
		if r.matches(wall) && (r.hourly || wall.After(latest)) {
			runs = append(runs, t)
		}
		if wall.After(latest) {
			latest = wall
		}
	}
	slices.SortFunc(runs, time.Time.Compare)
	return slices.CompactFunc(runs, time.Time.Equal)
}

func TestEveryClockChange(t *testing.T) {
	tier.Need(t, tier.Long)
	const day = 24 * time.Hour
	checked := map[string]bool{}
	for _, name := range zones(t) {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		for date := time.Date(2027, 1, 1, 0, 0, 0, 0, zone).UTC().Truncate(day); date.Year() < 2029; date = date.Add(day) {
			_, before := date.In(zone).Zone()
			change, _ := date.Add(day).In(zone).ZoneBounds()
			_, after := date.Add(day).In(zone).Zone()
			if before == after {
				continue
			}
			if key := fmt.Sprint(change.Unix(), before, after); !checked[key] { // many zones share a change
				checked[key] = true
				for _, r := range rules(change) {
					compare(t, r, name, date.Add(-day), oracle(r, zone, date.Add(-day), date.Add(3*day)))
				}
			}
		}
	}
	if len(checked) < 50 {
		t.Errorf("checked %d different clock changes, want at least 50", len(checked))
	}
}

// compare asks for each run at the time of the previous one, halfway to it, and just before it.
func compare(t *testing.T, r rule, zone string, last time.Time, runs []time.Time) {
	t.Helper()
	for _, want := range runs {
		for _, now := range []time.Time{last, last.Add(want.Sub(last) / 2), want.Add(-time.Second)} {
			if got, err := cron.Schedule(r.expression, zone).Next(now); !got.Equal(want) {
				t.Fatalf("%q in %s after %v: got %v, %v; want %v", r.expression, zone, now, got.UTC(), err, want)
			}
		}
		last = want
	}
}
