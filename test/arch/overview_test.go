package arch

import (
	"cmp"
	"flag"
	"fmt"
	"html"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite what is derived from the table in docs/benchmarks/README.md")

// A comparison is a row of the benchmark overview.
type comparison struct {
	work, page, ours, peer, theirs string
	ratio                          float64 // above 1 if Troupe is better
}

var (
	comparisonRow = regexp.MustCompile(`(?m)^\| \[([^\]]+)\]\(([^)]+)\) \| ([^|\n]+) \| ([^|\n]+) \| ([^|\n]+) \|[^|\n]*\|[^|\n]*\|$`)
	figure        = regexp.MustCompile(`^(\d[\d,.]*)(\D+)$`)
)

// parseComparison reads a row. Rates end in "/s"; for any other unit, less is better.
func parseComparison(t *testing.T, row string) comparison {
	t.Helper()
	m := comparisonRow.FindStringSubmatch(row)
	c := comparison{work: m[1], page: m[2], ours: m[3], peer: m[4], theirs: m[5]}
	ours, theirs := figure.FindStringSubmatch(c.ours), figure.FindStringSubmatch(c.theirs)
	if ours == nil || theirs == nil || ours[2] != theirs[2] {
		t.Fatalf("%s: want two figures with the same unit", row)
	}
	number := func(text string) float64 {
		n, err := strconv.ParseFloat(strings.ReplaceAll(text, ",", ""), 64)
		if err != nil || n == 0 {
			t.Fatalf("%s: %q is not a positive number", row, text)
		}
		return n
	}
	if c.ratio = number(ours[1]) / number(theirs[1]); !strings.HasSuffix(c.ours, "/s") {
		c.ratio = 1 / c.ratio
	}
	return c
}

func (c comparison) ratioText() string {
	if c.ratio >= 10 {
		return fmt.Sprintf("%.0f", c.ratio)
	}
	return fmt.Sprintf("%.2f", c.ratio)
}

// noise is the factor by which two results can differ without either being better.
const noise = 1.2

func (c comparison) won() bool  { return c.ratio > noise }
func (c comparison) lost() bool { return c.ratio < 1/noise }

func (c comparison) row(dir string) string {
	verdict := "Within noise"
	switch {
	case c.won():
		verdict = "Better"
	case c.lost():
		verdict = "Worse"
	}
	return fmt.Sprintf("| [%s](%s) | %s | %s | %s | %s | %s |", c.work, dir+c.page, c.ours, c.peer, c.theirs, c.ratioText(), verdict)
}

// share returns the fraction of the comparisons for which is holds.
func share(all []comparison, is func(comparison) bool) float64 {
	var n float64
	for _, c := range all {
		if is(c) {
			n++
		}
	}
	return n / float64(len(all))
}

// chart draws the ratios on a logarithmic axis from a quarter to four.
func chart(all []comparison) string {
	const width, top, pitch, even, doubling = 970, 50, 24, 730, 85
	x := func(ratio float64) int { return even + int(math.Round(doubling*math.Log2(ratio))) }
	bottom := top + pitch*len(all)
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" font-family="sans-serif" font-size="13" fill="#222">`, width, bottom+30)
	line(`<title>Troupe's result as a multiple of its peer's</title>`)
	line(`<rect width="100%%" height="100%%" fill="#fff"/>`)
	line(`<g font-weight="bold"><text x="10" y="30">Work</text><text x="365" y="30">Peer</text>`)
	line(`<text x="%d" y="30" text-anchor="end" fill="#b45309">Peer is better</text><text x="%d" y="30" fill="#1d63b5">Troupe is better</text></g>`, even-10, even+10)
	for _, tick := range []float64{0.25, 0.5, 1, 2, 4} {
		line(`<path d="M%d %dV%d" stroke="#ddd"/><text x="%[1]d" y="%[4]d" text-anchor="middle">%g×</text>`, x(tick), top-6, bottom, bottom+18, tick)
	}
	for i, c := range all {
		y, shown := top+pitch*i, min(max(c.ratio, 0.25), 4)
		color, labelAt := "#1d63b5", x(shown)+6
		if c.ratio < 1 {
			color, labelAt = "#b45309", even+6
		}
		if !c.won() && !c.lost() {
			color = "#999"
		}
		tip := 0 // a bar that leaves the axis ends in a point
		if shown != c.ratio {
			tip = int(math.Copysign(10, c.ratio-1))
			labelAt += max(tip, 0)
		}
		line(`<text x="10" y="%d">%s</text><text x="365" y="%[1]d" fill="#555">%[3]s</text>`, y+13, html.EscapeString(c.work), html.EscapeString(c.peer))
		line(`<path d="M%d %dH%dl%d 8l%d 8H%[1]dz" fill="%[6]s"/><text x="%d" y="%d">%s×</text>`, even, y, x(shown), tip, -tip, color, labelAt, y+13, c.ratioText())
	}
	line(`<path d="M%d %dV%d" stroke="#222"/>`, even, top-6, bottom)
	line(`</svg>`)
	return b.String()
}

// The ratios, the chart and the README's headlines all derive from the overview's figures.
func TestOverviewOfBenchmarks(t *testing.T) {
	const dir = "docs/benchmarks/"
	pages := sources(t, "README.md")
	var all, headlines []comparison
	byName := map[[2]string]comparison{}
	overview := comparisonRow.ReplaceAllStringFunc(pages[dir+"README.md"], func(row string) string {
		c := parseComparison(t, row)
		all, byName[[2]string{c.work, c.peer}] = append(all, c), c
		return c.row("")
	})
	if !comparisonRow.MatchString(pages["README.md"]) {
		t.Error("README.md has no headline figures")
	}
	readme := comparisonRow.ReplaceAllStringFunc(pages["README.md"], func(row string) string {
		shown := parseComparison(t, row)
		c, ok := byName[[2]string{shown.work, shown.peer}]
		if !ok {
			t.Fatalf("README.md: the overview has no row for %q beside %q", shown.work, shown.peer)
		}
		headlines = append(headlines, c)
		return c.row(dir)
	})
	worst := slices.MinFunc(all, func(a, b comparison) int { return cmp.Compare(a.ratio, b.ratio) })
	if len(headlines) > 6 || !slices.Contains(headlines, worst) {
		t.Errorf("README.md has %d headline figures; want at most six, including the worst, %q", len(headlines), worst.work)
	}
	halfRow := 0.5 / float64(len(headlines))
	if got, want := share(headlines, comparison.lost), share(all, comparison.lost); got < want-halfRow {
		t.Errorf("Troupe loses %.0f %% of the rows in README.md and %.0f %% in the overview: show more losses", 100*got, 100*want)
	}
	for name, want := range map[string]string{dir + "README.md": overview, dir + "overview.svg": chart(all), "README.md": readme} {
		file := filepath.Join(root(t), name)
		if *update {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Error(err)
			}
		} else if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s is out of date (%v): run go test ./test/arch -run Overview -update", name, err)
		}
	}
}
