package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/bench/internal/figure"
)

// A dataSet is the content of the data file: the last result of each section.
type dataSet map[string]result

// A result has the figures of one section, by row and column. They are stored as text, with the
// digits that the pages show, so every ratio and estimate follows from the published figures.
type result struct {
	Commit  string                            `json:"commit"`
	Machine string                            `json:"machine"`
	Rows    map[string]map[string]json.Number `json:"rows"`
	// Rounds has the value of each round, in order, for the figures that the overview compares.
	Rounds map[string]map[string][]json.Number `json:"rounds,omitempty"`
}

func readData(path string) (data dataSet, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(text, &data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, nil
}

func (d dataSet) write(path string) error {
	text, err := json.MarshalIndent(d, "", "  ")
	if err != nil {
		return err
	}
	err = os.MkdirAll(filepath.Dir(path), 0o755)
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

// with returns a copy in which one section is replaced.
func (d dataSet) with(section string, r result) dataSet {
	changed := maps.Clone(d)
	changed[section] = r
	return changed
}

// figure returns a stored figure. A row is named "SECTION/ROW".
func (d dataSet) figure(row, column string) (json.Number, error) {
	section, name, _ := strings.Cut(row, "/")
	n, ok := d[section].Rows[name][column]
	if !ok {
		return "", fmt.Errorf("the row %q has no figure %q", row, column)
	}
	return n, nil
}

func (d dataSet) number(row, column string) (float64, error) {
	n, err := d.figure(row, column)
	if err != nil {
		return 0, err
	}
	return n.Float64()
}

// rounds returns the values of a compared figure, one for each round.
func (d dataSet) rounds(row, column string) (values []float64) {
	section, name, _ := strings.Cut(row, "/")
	for _, n := range d[section].Rounds[name][column] {
		value, _ := n.Float64() // the decoder accepts only numbers
		values = append(values, value)
	}
	return values
}

// samples returns the finite values of each figure in the order of their measurement, by row and column.
func samples(measured []figure.Row) map[[2]string][]float64 {
	all := map[[2]string][]float64{}
	for _, row := range measured {
		for column, value := range row.Values {
			if !math.IsNaN(value) && !math.IsInf(value, 0) {
				key := [2]string{row.Name, column}
				all[key] = append(all[key], value)
			}
		}
	}
	return all
}

// medians rounds the measured figures. One that was measured repeatedly gets its median.
func medians(measured []figure.Row) map[string]map[string]json.Number {
	rows := map[string]map[string]json.Number{}
	for key, values := range samples(measured) {
		name, column := key[0], key[1]
		if rows[name] == nil {
			rows[name] = map[string]json.Number{}
		}
		rows[name][column] = significant(3, median(values))
	}
	return rows
}

// comparedRounds returns each value of those figures of a section that the overview compares.
func comparedRounds(section string, measured []figure.Row) map[string]map[string][]json.Number {
	rows := map[string]map[string][]json.Number{}
	for key, values := range samples(measured) {
		name, column := key[0], key[1]
		if !isCompared(section+"/"+name, column) {
			continue
		}
		if rows[name] == nil {
			rows[name] = map[string][]json.Number{}
		}
		for _, value := range values {
			rows[name][column] = append(rows[name][column], significant(3, value))
		}
	}
	return rows
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// significant rounds to a number of digits, and keeps trailing zeros unless the value is a whole number.
func significant(digits int, value float64) json.Number {
	scientific := strconv.FormatFloat(value, 'e', digits-1, 64)
	_, power, _ := strings.Cut(scientific, "e")
	exponent, _ := strconv.Atoi(power)               // FormatFloat has written it
	rounded, _ := strconv.ParseFloat(scientific, 64) // likewise
	decimals := max(0, digits-1-exponent)
	if value == math.Trunc(value) {
		decimals = 0
	}
	return json.Number(strconv.FormatFloat(rounded, 'f', decimals, 64))
}

// grouped puts commas between the thousands.
func grouped(n json.Number) string {
	text := n.String()
	whole, _, _ := strings.Cut(text, ".")
	for i := len(whole) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
