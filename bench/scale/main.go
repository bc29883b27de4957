// Scale writes the results about the size of clusters from what the simulator has
// measured:
//
//	go run ./bench/scale -from bin/scale.json -data bin/scale.csv -plot bin/scale.svg
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/plotutil"
	"gonum.org/v1/plot/vg"
)

// size is what was measured of clusters of one size, as the simulator writes it.
type size struct {
	Nodes  int     `json:"nodes"`
	Phases []phase `json:"phases"`
}

type phase struct {
	Name    string        `json:"name"`
	Took    time.Duration `json:"took"`
	Rounds  float64       `json:"rounds"`
	Mean    float64       `json:"mean"`
	Busiest float64       `json:"busiest"`
	Most    int           `json:"most"`
}

func main() {
	from := flag.String("from", "bin/scale.json", "what the simulator has measured")
	results := flag.String("data", "bin/scale.csv", "the CSV file to write")
	picture := flag.String("plot", "bin/scale.svg", "the plot")
	flag.Parse()
	if err := write(*from, *results, *picture); err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		os.Exit(1)
	}
}

func write(from, results, picture string) error {
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	var sizes []size
	if err := json.Unmarshal(data, &sizes); err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	if err := os.WriteFile(results, []byte(table(sizes)), 0o644); err != nil {
		return err
	}
	return draw(sizes, picture)
}

func table(sizes []size) string {
	var b strings.Builder
	b.WriteString("nodes,change,converged_s,mean_kB_per_s,peak_kB_per_s,peak_messages_per_s\n")
	for _, s := range sizes {
		for _, p := range s.Phases {
			name, took := p.Name, fmt.Sprintf("%.1f", p.Took.Seconds())
			if p.Name == "rest" {
				name, took = "idle", ""
			}
			fmt.Fprintf(&b, "%d,%s,%s,%.1f,%.1f,%d\n", s.Nodes, name, took, p.Mean/1e3, p.Busiest/1e3, p.Most)
		}
	}
	return b.String()
}

// draw plots the time of each change against the size.
func draw(sizes []size, picture string) error {
	p := plot.New()
	p.Title.Text = "Time to converge"
	p.X.Label.Text, p.Y.Label.Text = "nodes", "seconds of virtual time"
	p.X.Scale, p.X.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
	p.Y.Min = 0
	p.Legend.Top, p.Legend.Left = true, true
	lines := map[string]plotter.XYs{}
	var names []string
	for _, s := range sizes {
		for _, ph := range s.Phases {
			if ph.Name == "rest" {
				continue
			}
			if !slices.Contains(names, ph.Name) {
				names = append(names, ph.Name)
			}
			lines[ph.Name] = append(lines[ph.Name], plotter.XY{X: float64(s.Nodes), Y: ph.Took.Seconds()})
		}
	}
	var all []any
	for _, name := range names {
		all = append(all, name, lines[name])
	}
	if err := plotutil.AddLinePoints(p, all...); err != nil {
		return err
	}
	return p.Save(7*vg.Inch, 4*vg.Inch, picture)
}
