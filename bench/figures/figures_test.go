package main

import (
	"encoding/json"
	"maps"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/troupe-go/troupe/bench/internal/figure"
)

const root = "../../"

func published(t *testing.T) dataSet {
	t.Helper()
	data, err := readData(root + dataFile)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestThePagesShowTheData(t *testing.T) {
	outdated, err := outdatedFiles(os.DirFS(root), published(t))
	if err != nil {
		t.Fatal(err)
	}
	for name := range outdated {
		t.Errorf("%s differs from what %s and bench/figures/blocks.tmpl generate: edit those, and run make figures", name, dataFile)
	}
}

// A damaged marker would otherwise leave a table that is never renewed.
func TestEachBlockStandsOnce(t *testing.T) {
	g, err := generate(published(t))
	if err != nil {
		t.Fatal(err)
	}
	pages, err := readPages(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	uses := map[string]int{}
	for _, page := range pages {
		for _, block := range marked.FindAllStringSubmatch(page, -1) {
			uses[block[1]]++
		}
	}
	for name := range g.blocks {
		if uses[name] != 1 {
			t.Errorf("the block %q stands %d times in the pages, want once", name, uses[name])
		}
	}
}

func TestTheReadmeShowsItsShareOfLosses(t *testing.T) {
	all, err := compareAll(published(t))
	if err != nil {
		t.Fatal(err)
	}
	losses := func(rows []outcome) float64 {
		lost := slices.DeleteFunc(slices.Clone(rows), func(o outcome) bool { return !o.lost() })
		return float64(len(lost)) / float64(len(rows))
	}
	shown := headlines(all)
	halfRow := 0.5 / float64(len(shown))
	if got, want := losses(shown), losses(all); got < want-halfRow {
		t.Errorf("Troupe loses %.0f %% of the rows in README.md and %.0f %% in the overview: make more losses headlines", 100*got, 100*want)
	}
	if len(shown) > 3 {
		t.Errorf("README.md has %d headlines, want at most three with the worst result", len(shown))
	}
}

func TestTheWorstResultIsAHeadline(t *testing.T) {
	all := []outcome{{comparison: comparison{headline: true}, ratio: 2}, {ratio: 0.5}, {ratio: 0.1}}
	if got, want := headlines(all), []outcome{all[0], all[2]}; !slices.Equal(got, want) {
		t.Errorf("headlines = %v, want %v", got, want)
	}
}

// inRounds returns the first comparison, which is of rates, and a data set with the given rounds of it.
func inRounds(ours, theirs []float64) (comparison, dataSet) {
	c := comparisons[0]
	section, _, _ := strings.Cut(c.ours, "/")
	var measured []figure.Row
	for row, values := range map[string][]float64{c.ours: ours, c.theirs: theirs} {
		for _, value := range values {
			measured = append(measured, figure.Row{Name: strings.TrimPrefix(row, section+"/"), Values: figure.Values{c.column: value}})
		}
	}
	return c, dataSet{section: {Rows: medians(measured), Rounds: comparedRounds(section, measured)}}
}

func TestARatioIsTheMedianOfItsRounds(t *testing.T) {
	for _, tt := range []struct {
		ours, theirs []float64
		want         string
	}{
		{[]float64{30, 11, 24}, []float64{10, 10, 20}, "1.2 1.1–3.0 Better"}, // the medians have a ratio of 2.4
		{[]float64{50, 30, 9}, []float64{10, 10, 10}, "3.0 0.90–5.0 Within noise"},
		{[]float64{103, 120, 130}, []float64{100, 100, 100}, "1.2 1.0–1.3 Within noise"},
		{[]float64{97, 98, 99}, []float64{100, 100, 100}, "0.98 0.97–0.99 Worse"},
		{[]float64{439, 439, 439}, []float64{0, 34, 3}, "150 13–∞ Better"},
	} {
		c, data := inRounds(tt.ours, tt.theirs)
		o, err := c.evaluate(data)
		if err != nil {
			t.Fatal(err)
		}
		if got := o.Ratio() + " " + o.Range() + " " + o.Verdict(); got != tt.want {
			t.Errorf("%v beside %v is shown as %q, want %q", tt.ours, tt.theirs, got, tt.want)
		}
	}
}

func TestTooFewRoundsAreRefused(t *testing.T) {
	for _, rounds := range [][2][]float64{{{1, 2}, {1, 2}}, {{1, 2, 3, 4}, {1, 2, 3}}} {
		c, data := inRounds(rounds[0], rounds[1])
		_, err := c.evaluate(data)
		if err == nil {
			t.Errorf("%v was compared with %v, want an error", rounds[0], rounds[1])
		}
	}
}

func TestEachSectionIsMeasuredAndShown(t *testing.T) {
	data := published(t)
	names := strings.Join(slices.Sorted(maps.Keys(data)), " ")
	selected, err := selectSections(names)
	if err != nil || len(selected) != len(sections) {
		t.Errorf("the data has the sections %s, which select %d (%v); want all sections", names, len(selected), err)
	}
	for name, r := range data {
		_, err := generate(data.with(name, result{Commit: r.Commit, Machine: r.Machine}))
		if err == nil {
			t.Errorf("the pages were generated without the figures of %s", name)
		}
	}
}

func TestAnEditedBlockIsFound(t *testing.T) {
	page := "before\n<!-- figures: memory -->\n| Troupe | 1 |\n<!-- end of figures -->\nafter\n"
	outdated, err := outdatedFiles(fstest.MapFS{"README.md": {Data: []byte(page)}}, published(t))
	got := outdated["README.md"]
	if err != nil || !strings.HasPrefix(got, "before\n") || !strings.HasSuffix(got, "\nafter\n") || !strings.Contains(got, "| Pekko |") {
		t.Errorf("the page became %q (%v), want the table between its first and last lines", got, err)
	}
}

func TestFiguresAreRoundedAndGrouped(t *testing.T) {
	for value, want := range map[float64]string{
		0: "0", 2: "2", 1.3001: "1.30", 0.03449: "0.0345", 9.996: "10.0", 999.6: "1,000", 28_349: "28,300", 1_214_000.5: "1,210,000", -123.4: "-123",
	} {
		if got := grouped(significant(3, value)); got != want {
			t.Errorf("%v is shown as %q, want %q", value, got, want)
		}
	}
}

func TestOutputIsRead(t *testing.T) {
	type rows = map[string]map[string]json.Number
	printed := func(values figure.Values) string { return figure.Row{Name: "a, b-1 c", Values: values}.String() + "\n" }
	for _, tt := range []struct {
		step   step
		output string
		want   rows
	}{
		{
			step{prefix: "x: "},
			"noise\n" + printed(figure.Values{"s": 9, "nan": math.NaN()}) + printed(figure.Values{"s": 1}) + printed(figure.Values{"s": 2}),
			rows{"x: a, b-1 c": {"s": "2"}},
		},
		{
			step{read: readSockets},
			"BenchmarkPush-2   \t     400\t        26.60 p50-ms\t        24.20 hand-p50-ms\nPASS\n",
			rows{"Push": {"p50-ms": "26.6"}, "Push, by hand": {"p50-ms": "24.2"}},
		},
		{
			step{read: readTables},
			"round 0: [1.00]\n| | CPU, ms | CPU, ms |\n|---|--:|--:|\n| Troupe, `feeds=TYPE:0` | 4.25 | 1.73 |\n",
			rows{"Troupe, `feeds=TYPE:0`": {"1": "4.25", "2": "1.73"}},
		},
		{
			step{read: readPasses},
			"round -1, pass 1, A, b: [9.00 9.00]\nround 0, pass 0, A, b: [1.00 2.00]\nround 0, pass 1, A, b: [3.00 4.25]\n| A, b | 7 |\n",
			rows{"A, b": {"1": "1", "2": "2", "3": "3", "4": "4.25"}},
		},
		{step{read: readPekko}, "noise\n" + `{"work":"kill-oldest","value":48.04}`, rows{"kill-oldest": {"seconds": "48.0"}}},
	} {
		if got := medians(tt.step.rows(tt.output)); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%q is read as %v, want %v", tt.output, got, tt.want)
		}
	}
}
