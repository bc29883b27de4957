package main

import (
	"bytes"
	"fmt"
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
	background := plot.New() // keeps the gap between the two plots white on a dark page
	background.HideAxes()
	background.Draw(draw.New(image))
	for column, title := range []string{"Successful calls a second", "Their p99, in milliseconds"} {
		p := plot.New()
		p.Title.Text, p.X.Label.Text = title, "Offered load ÷ capacity"
		p.X.Tick.Marker, p.Y.Tick.Marker = ticksEvery(1), ticksEvery([...]float64{100, 500}[column])
		p.Y.Padding, p.Legend.ThumbnailWidth, p.Legend.Left = vg.Points(8), vg.Points(30), true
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
		p.X.Min, p.X.Max, p.Y.Min, p.Y.Max, p.Legend.Top = 0, 5.5, 0, p.Y.Max*1.3, true
		p.Draw(draw.Tiles{Rows: 1, Cols: 2, PadX: vg.Inch / 3, PadTop: vg.Points(6)}.At(draw.New(image), column, 0))
	}
	var svg bytes.Buffer
	if _, err := image.WriteTo(&svg); err != nil {
		return err
	}
	return os.WriteFile(file, svg.Bytes(), 0o644)
}

func ticksEvery(step float64) plot.TickerFunc {
	return func(_, most float64) (ticks []plot.Tick) {
		for v := 0.0; v <= most; v += step {
			ticks = append(ticks, plot.Tick{Value: v, Label: fmt.Sprint(v)})
		}
		return ticks
	}
}
