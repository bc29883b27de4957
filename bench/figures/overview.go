package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// noise is the factor by which two results can differ without either being better.
const noise = 1.2

// A comparison defines a row of the overview.
type comparison struct {
	Work, Conditions, Page string
	Peer                   string
	ours, theirs, column   string // the two rows of the data, and their column
	unit                   string // for "/s" more is better, and for the others less
	headline               bool   // whether the README shows it
}

// An outcome is a comparison with its figures.
type outcome struct {
	comparison
	Ours, Theirs string
	ratio        float64 // above 1 if Troupe is better
}

func compareAll(data dataSet) (all []outcome, err error) {
	for _, c := range comparisons {
		o, err := c.evaluate(data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.Work, err)
		}
		all = append(all, o)
	}
	return all, nil
}

func (c comparison) evaluate(data dataSet) (outcome, error) {
	var values [2]float64
	var texts [2]string
	for i, row := range []string{c.ours, c.theirs} {
		n, err := data.figure(row, c.column)
		if err != nil {
			return outcome{}, err
		}
		values[i], _ = n.Float64() // the decoder accepts only numbers
		texts[i] = grouped(n) + c.unit
	}
	if values[0] <= 0 || values[1] < 0 { // an overloaded peer can have a rate of zero
		return outcome{}, fmt.Errorf("cannot compare %s with %s", texts[0], texts[1])
	}
	ratio := values[1] / values[0]
	if c.unit == "/s" {
		ratio = values[0] / values[1]
	}
	return outcome{c, texts[0], texts[1], ratio}, nil
}

// headlines returns the README's rows, which always include Troupe's worst result.
func headlines(all []outcome) []outcome {
	worst := slices.MinFunc(all, func(a, b outcome) int { return cmp.Compare(a.ratio, b.ratio) })
	return slices.DeleteFunc(slices.Clone(all), func(o outcome) bool { return !o.headline && o != worst })
}

func (o outcome) won() bool  { return o.ratio > noise }
func (o outcome) lost() bool { return o.ratio < 1/noise }

// Ratio returns the ratio as the tables show it.
func (o outcome) Ratio() string {
	switch {
	case math.IsInf(o.ratio, 1):
		return "∞"
	case o.ratio >= 10:
		return fmt.Sprintf("%.0f", o.ratio)
	default:
		return fmt.Sprintf("%.2f", o.ratio)
	}
}

// Verdict completes the sentence "Troupe is".
func (o outcome) Verdict() string {
	switch {
	case o.won():
		return "Better"
	case o.lost():
		return "Worse"
	default:
		return "Within noise"
	}
}
