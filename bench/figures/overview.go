package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// minRounds is the least number of rounds from which a ratio is published.
const minRounds = 3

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
	// The median, the least and the greatest of the rounds' ratios, which are above 1 if Troupe is better.
	ratio, low, high float64
}

func isCompared(row, column string) bool {
	return slices.ContainsFunc(comparisons, func(c comparison) bool {
		return c.column == column && (c.ours == row || c.theirs == row)
	})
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
	ratios, err := c.ratios(data)
	if err != nil {
		return outcome{}, err
	}
	return c.summarize(data, ratios)
}

// ratios returns the ratio of each round. Dividing within a round cancels the drift of a shared machine's speed.
func (c comparison) ratios(data dataSet) (ratios []float64, err error) {
	ours, theirs := data.rounds(c.ours, c.column), data.rounds(c.theirs, c.column)
	needed := minRounds
	section, _, _ := strings.Cut(c.ours, "/")
	if data[section].Commit == trialCommit {
		needed = 1
	}
	if len(ours) < needed || len(ours) != len(theirs) {
		return nil, fmt.Errorf("%q has %d rounds and %q has %d, want the same number and at least %d", c.ours, len(ours), c.theirs, len(theirs), needed)
	}
	for round := range ours {
		if ours[round] <= 0 || theirs[round] < 0 { // an overloaded peer can have a rate of zero
			return nil, fmt.Errorf("cannot compare %v with %v", ours[round], theirs[round])
		}
		ratios = append(ratios, c.advantage(ours[round], theirs[round]))
	}
	return ratios, nil
}

func (c comparison) advantage(ours, theirs float64) float64 {
	if c.unit == "/s" {
		return ours / theirs
	}
	return theirs / ours
}

func (c comparison) summarize(data dataSet, ratios []float64) (outcome, error) {
	ours, err := data.figure(c.ours, c.column)
	if err != nil {
		return outcome{}, err
	}
	theirs, err := data.figure(c.theirs, c.column)
	if err != nil {
		return outcome{}, err
	}
	return outcome{
		comparison: c, Ours: grouped(ours) + c.unit, Theirs: grouped(theirs) + c.unit,
		ratio: median(ratios), low: slices.Min(ratios), high: slices.Max(ratios),
	}, nil
}

// headlines returns the README's rows, which always include Troupe's worst result.
func headlines(all []outcome) []outcome {
	worst := slices.MinFunc(all, func(a, b outcome) int { return cmp.Compare(a.ratio, b.ratio) })
	return slices.DeleteFunc(slices.Clone(all), func(o outcome) bool { return !o.headline && o != worst })
}

// The verdict follows from the range as it is shown, so "1.0–1.3" is within noise.
func (o outcome) won() bool  { return asShown(o.low) > 1 }
func (o outcome) lost() bool { return asShown(o.high) < 1 }

// asShown rounds to two significant digits.
func asShown(value float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(value, 'e', 1, 64), 64) // FormatFloat has written it
	return rounded
}

func showRatio(ratio float64) string {
	switch {
	case math.IsInf(ratio, 1):
		return "∞"
	case ratio < 10 && ratio == math.Trunc(ratio):
		return fmt.Sprintf("%.1f", ratio)
	default:
		return grouped(significant(2, ratio))
	}
}

// Ratio returns the median ratio with two significant digits.
func (o outcome) Ratio() string { return showRatio(o.ratio) }

// Range returns the least and the greatest ratio.
func (o outcome) Range() string { return showRatio(o.low) + "–" + showRatio(o.high) }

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
