package main

import (
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/bench/internal/figure"
)

// readTables reads the rows of Markdown tables that have a name and then only numbers. The columns
// are named "1", "2" and so on, because headings can repeat.
func readTables(output string) (rows []figure.Row) {
	for line := range strings.Lines(output) {
		_, table, _ := strings.Cut(line, "|") // go test may have begun the line
		cells := strings.Split(strings.TrimRight(table, "| \n"), "|")
		row := figure.Row{Name: strings.TrimSpace(cells[0]), Values: figure.Values{}}
		for i, cell := range cells[1:] {
			value, err := strconv.ParseFloat(strings.TrimSpace(cell), 64)
			if err == nil {
				row.Values[strconv.Itoa(i+1)] = value
			}
		}
		if len(cells) > 1 && len(row.Values) == len(cells)-1 {
			rows = append(rows, row)
		}
	}
	return rows
}

// passLine matches the costs of one pass in a round of the Cassandra benchmarks. Those of the warm-up have negative numbers.
var passLine = regexp.MustCompile(`round \d+, pass ([01]), (.+): \[(.+)\]`)

// readPasses reads each round of the Cassandra benchmarks. It names the columns as readTables names those of their summary.
func readPasses(output string) (rows []figure.Row) {
	for _, line := range passLine.FindAllStringSubmatch(output, -1) {
		pass, _ := strconv.Atoi(line[1]) // it has matched a digit
		row := figure.Row{Name: line[2], Values: figure.Values{}}
		costs := strings.Fields(line[3])
		for i, cost := range costs {
			value, err := strconv.ParseFloat(cost, 64)
			if err == nil {
				row.Values[strconv.Itoa(pass*len(costs)+i+1)] = value
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// readSockets reads a Go benchmark, and gives the metrics of its hand-written baseline their own row.
func readSockets(output string) (rows []figure.Row) {
	for _, row := range figure.Parse(output) {
		for metric, value := range row.Values {
			name := row.Name
			column, byHand := strings.CutPrefix(metric, "hand-")
			if byHand {
				name += ", by hand"
			}
			rows = append(rows, figure.Row{Name: name, Values: figure.Values{column: value}})
		}
	}
	return rows
}

// readPekko reads the lines of JSON that the Pekko driver prints.
func readPekko(output string) (rows []figure.Row) {
	for line := range strings.Lines(output) {
		var r struct {
			Work  string
			Value float64
		}
		err := json.Unmarshal([]byte(line), &r)
		if err == nil {
			rows = append(rows, figure.Row{Name: r.Work, Values: figure.Values{"seconds": r.Value}})
		}
	}
	return rows
}
