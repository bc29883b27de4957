package main

import (
	"bytes"
	"os"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/plotutil"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

// drawChart plots the successful calls and their p99 against the offered load, unless file is empty.
func drawChart(file string, curves []curve) error {
	if file == "" {
		return nil
	}
	image := vgsvg.New(9*vg.Inch, 3.2*vg.Inch)
	for column, title := range []string{"Successful calls a second", "Their p99, in milliseconds"} {
		p := plot.New()
		p.Title.Text, p.X.Label.Text = title, "Offered load, in multiples of the capacity"
		var lines []any
		for _, c := range curves {
			var points plotter.XYs
			for i, at := range c.points {
				points = append(points, plotter.XY{X: factors[i], Y: [...]float64{at.rate, at.p99.Seconds() * 1000}[column]})
			}
			lines = append(lines, c.name, points)
		}
		if err := plotutil.AddLinePoints(p, lines...); err != nil {
			return err
		}
		p.X.Min, p.X.Max, p.Y.Min, p.Y.Max, p.Legend.Top = 0, 5.5, 0, p.Y.Max*1.25, true
		p.Draw(draw.Tiles{Rows: 1, Cols: 2}.At(draw.New(image), column, 0))
	}
	var svg bytes.Buffer
	if _, err := image.WriteTo(&svg); err != nil {
		return err
	}
	return os.WriteFile(file, svg.Bytes(), 0o644)
}
