package main

import (
	_ "embed"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"text/template"
)

const chartFile = "docs/benchmarks/overview.svg"

//go:embed blocks.tmpl
var blockTemplates string

// marked matches a generated block of a page, with its markers.
var marked = regexp.MustCompile(`(?ms)^<!-- figures: ([a-z-]+) -->\n.*?^<!-- end of figures -->$`)

// generated is everything that follows from the data.
type generated struct {
	blocks map[string]string // by the names of their templates
	chart  string
}

// generate fails if the data lacks a figure that a page shows.
func generate(data dataSet) (generated, error) {
	compared, err := compareAll(data)
	if err != nil {
		return generated{}, err
	}
	templates, err := template.New("").Funcs(functions(data)).Parse(blockTemplates)
	if err != nil {
		return generated{}, err
	}
	g := generated{map[string]string{}, chart(compared)}
	for _, t := range templates.Templates() {
		var text strings.Builder
		err := t.Execute(&text, struct{ All, Headlines []outcome }{compared, headlines(compared)})
		if err != nil {
			return generated{}, err
		}
		g.blocks[t.Name()] = strings.TrimSpace(text.String())
	}
	delete(g.blocks, "") // the text between the definitions
	return g, nil
}

// fill replaces the marked blocks of a page.
func (g generated) fill(page string) (filled string, err error) {
	filled = marked.ReplaceAllStringFunc(page, func(old string) string {
		name := marked.FindStringSubmatch(old)[1]
		block, ok := g.blocks[name]
		if !ok {
			err = fmt.Errorf("blocks.tmpl defines no block %q", name)
		}
		return "<!-- figures: " + name + " -->\n\n" + block + "\n\n<!-- end of figures -->"
	})
	return filled, err
}

// outdatedFiles returns the right content of each file that differs from what the data generates.
func outdatedFiles(repository fs.FS, data dataSet) (map[string]string, error) {
	g, err := generate(data)
	if err != nil {
		return nil, err
	}
	pages, err := readPages(repository)
	if err != nil {
		return nil, err
	}
	outdated := map[string]string{}
	for name, page := range pages {
		want, err := g.fill(page)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if want != page {
			outdated[name] = want
		}
	}
	drawn, _ := fs.ReadFile(repository, chartFile) // a missing chart is outdated
	if string(drawn) != g.chart {
		outdated[chartFile] = g.chart
	}
	return outdated, nil
}

// readPages returns the pages that may have blocks, by their paths.
func readPages(repository fs.FS) (map[string]string, error) {
	names, err := fs.Glob(repository, "docs/*/*.md")
	if err != nil {
		return nil, err
	}
	pages := map[string]string{}
	for _, name := range append(names, "README.md") {
		text, err := fs.ReadFile(repository, name)
		if err != nil {
			return nil, err
		}
		pages[name] = string(text)
	}
	return pages, nil
}
