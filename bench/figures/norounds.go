package main

import "strings"

// This file lets the pages be generated while some sections of the data file have no rounds. It
// and its uses can go once every compared section has them.

// predatesRounds tells whether a row's section feeds the overview, and was stored without its rounds.
// A new measurement never is, because comparedRounds returns no nil map.
func (d dataSet) predatesRounds(row string) bool {
	section, _, _ := strings.Cut(row, "/")
	for _, c := range comparisons {
		if strings.HasPrefix(c.ours, section+"/") {
			return d[section].Rows != nil && d[section].Rounds == nil
		}
	}
	return false
}

// withoutRounds returns the ratio of the stored figures, or nothing if they have not been measured.
func (c comparison) withoutRounds(data dataSet) []outcome {
	ours, _ := data.number(c.ours, c.column)     // summarize notices a missing figure
	theirs, _ := data.number(c.theirs, c.column) // likewise
	o, err := c.summarize(data, []float64{c.advantage(ours, theirs)})
	if err != nil {
		return nil
	}
	o.unjudged = true
	return []outcome{o}
}
