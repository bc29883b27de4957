// Package figure passes results from a benchmark to the command bench/figures, which publishes them.
// The lines have the format of go test -bench, so that the results of both are read in the same way.
package figure

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Variable is the environment variable that enables [Print].
const Variable = "BENCH_FIGURES"

// Values are the figures of one row, by column. The name of a column has no spaces.
type Values map[string]float64

// A Row is the result of one measurement.
type Row struct {
	Name   string
	Values Values
}

// Print writes a row to the standard output if [Variable] is set.
func Print(name string, values Values) {
	if os.Getenv(Variable) != "" {
		fmt.Println(Row{name, values})
	}
}

// String returns the row as a line for [Parse].
func (r Row) String() string {
	line := "Benchmark" + r.Name + "\t1"
	for _, column := range slices.Sorted(maps.Keys(r.Values)) {
		line += fmt.Sprintf("\t%g %s", r.Values[column], column)
	}
	return line
}

// resultLine leaves the number of processors, which go test appends, out of the name.
var resultLine = regexp.MustCompile(`(?m)^Benchmark([^\t\n]+?)(?:-\d+)? *\t *\d+\t(.+)$`)

// Parse returns the rows in a program's output, and ignores its other lines.
func Parse(output string) (rows []Row) {
	for _, line := range resultLine.FindAllStringSubmatch(output, -1) {
		row := Row{line[1], Values{}}
		for field := range strings.SplitSeq(line[2], "\t") {
			number, column, _ := strings.Cut(strings.TrimSpace(field), " ")
			value, err := strconv.ParseFloat(number, 64)
			if err == nil {
				row.Values[column] = value
			}
		}
		rows = append(rows, row)
	}
	return rows
}
