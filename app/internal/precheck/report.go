package precheck

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/engine"
)

const (
	maxIDs    = 5
	maxCauses = 20 // of one part; further ones are counted together
)

// A Report is the result of a check. Pipelines read its JSON form.
type Report struct {
	Findings []*Finding `json:"findings"`
	Parts    []*Part    `json:"coverage"`
	Skipped  []string   `json:"skipped,omitempty"` // types
}

// A Finding is a group of runs, entities or messages with one cause.
type Finding struct {
	Kind   string   `json:"kind"`
	Type   string   `json:"type"`
	Cause  string   `json:"cause"` // as found for the first ID
	Count  int      `json:"count"`
	IDs    []string `json:"ids"`
	Remedy string   `json:"remedy"`
}

// A Part says how much of one kind of data was looked at.
type Part struct {
	Kind        string `json:"kind"`
	Type        string `json:"type,omitempty"`
	Checked     int    `json:"checked"`
	Stored      int    `json:"stored"`
	More        bool   `json:"more,omitempty"`        // the listing was cut short, so more may be stored
	NotCompared int    `json:"notCompared,omitempty"` // see engine.ErrNotCompared

	remedy string // unless remedies has one
	causes map[string]*Finding
}

var remedies = map[error]string{
	engine.ErrLosesField:   "declare the field under its stored key, or embed wire.Unknown in its struct",
	engine.ErrIgnoresField: "declare the field under its stored key, or read the event with an entity.Upcast that leaves it out",
	engine.ErrStale:        "give the state a new entity.StateName, so that it is rebuilt from its events; with KeepEvents, add an entity.Upcast that sets the field",
	errNotJoined:           "join the type until this work has ended; if another service hosts it, name it in -check-skip",
	errOverdue:             "look for code that blocks outside a step, in Apply or in the codec, and check that the database answers",
}

// variable matches the words with digits, such as IDs and amounts, in which the texts of one cause differ.
var variable = regexp.MustCompile(`[\w-]*\d[\w-]*`)

func (r *Report) begin(kind, typ, remedy string) *Part {
	p := &Part{Kind: kind, Type: typ, remedy: remedy, causes: map[string]*Finding{}}
	r.Parts = append(r.Parts, p)
	return p
}

// add takes the result for one item, which is nil if that fits.
func (r *Report) add(p *Part, typ, id string, problem error) {
	p.Checked++
	if errors.Is(problem, engine.ErrNotCompared) {
		p.NotCompared++
		return
	} else if problem == nil {
		return
	}
	cause := fmt.Sprintf("%.600v", problem)
	key := typ + " " + variable.ReplaceAllString(cause, "0")
	if p.causes[key] == nil && len(p.causes) >= maxCauses {
		key, cause = typ, "further causes, such as: "+cause
	}
	f := p.causes[key]
	if f == nil {
		f = &Finding{Kind: p.Kind, Type: typ, Cause: cause, Remedy: remedyFor(problem, p.remedy)}
		p.causes[key], r.Findings = f, append(r.Findings, f)
	}
	f.Count++
	if len(f.IDs) < maxIDs && !slices.Contains(f.IDs, id) {
		f.IDs = append(f.IDs, id)
	}
}

func remedyFor(problem error, otherwise string) string {
	for kind, remedy := range remedies {
		if errors.Is(problem, kind) {
			return remedy
		}
	}
	return otherwise
}

// String returns the report for a terminal.
func (r *Report) String() string {
	var b strings.Builder
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "%s: %d of its %s, such as %.80q\n  Cause:  %s\n  Remedy: %s\n\n", printable.Line(f.Type), f.Count, f.Kind, f.IDs, printable.Line(f.Cause), f.Remedy)
	}
	for _, p := range r.Parts {
		fmt.Fprintf(&b, "Checked %d of %d %s", p.Checked, p.Stored, strings.TrimSuffix(p.Kind+" of "+p.Type, " of "))
		if p.More {
			b.WriteString("; further ones were not counted")
		}
		if p.NotCompared > 0 {
			fmt.Fprintf(&b, "; %d snapshots could not be compared with a replay", p.NotCompared)
		}
		b.WriteString(".\n")
	}
	if len(r.Skipped) > 0 {
		fmt.Fprintf(&b, "Skipped %q.\n", r.Skipped)
	}
	return b.String() + fmt.Sprintf("Findings: %d", len(r.Findings))
}
