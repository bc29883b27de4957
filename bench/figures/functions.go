package main

import (
	"fmt"
	"strings"
	"text/template"
)

// functions are those that blocks.tmpl can call.
func functions(data dataSet) template.FuncMap {
	return template.FuncMap{
		"show":     data.show,
		"number":   data.number,
		"measured": data.measured,
		"product":  product,
		"quotient": func(a, b float64) float64 { return a / b },
		"rounded":  func(value float64) string { return grouped(significant(2, value)) },
		"asShown":  asShown,
	}
}

// show returns figures of one row as the cells of a table. Spaces separate the names of the columns.
func (d dataSet) show(row, columns string) (string, error) {
	var cells []string
	for column := range strings.FieldsSeq(columns) {
		n, err := d.figure(row, column)
		if err != nil {
			return "", err
		}
		cells = append(cells, grouped(n))
	}
	return strings.Join(cells, " | "), nil
}

// measured says where a section's figures come from.
func (d dataSet) measured(section string) (string, error) {
	r := d[section]
	if r.Commit == "" || r.Machine == "" {
		return "", fmt.Errorf("the section %q lacks its commit or its machine", section)
	}
	return fmt.Sprintf("at commit `%s` on %s", r.Commit, r.Machine), nil
}

func product(factors ...float64) float64 {
	p := 1.0
	for _, f := range factors {
		p *= f
	}
	return p
}
