package structure

import (
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// A Declaration is what other versions of a program depend on in an entity type.
type Declaration struct {
	Name    string
	Storage Storage
	States  map[string]*Schema // the current and the upcast ones, by stored name
	Events  map[string]*Schema // the same
	Methods map[string]Method  // by name and alias
	Pushes  map[string]*Schema
	Indexes map[string]*Schema // their values
	Upcasts []string           // the names in States and Events that are read, but never written
}

// A Method has the schemas of a call.
type Method struct{ Argument, Result *Schema }

// Storage says how an entity type is stored.
type Storage string

// The kinds of storage.
const (
	InMemory     Storage = "in memory"
	Stored       Storage = "stored"
	EventSourced Storage = "event-sourced"
	Pruned       Storage = "event-sourced with KeepEvents"
)

// A Summary is the readable form of a Declaration, to be checked in as JSON. Each value maps the
// paths in it, such as ".Items[].SKU", to their encoded forms.
type Summary struct {
	Name      string                       `json:"entity"`
	Storage   Storage                      `json:"storage"`
	States    map[string]map[string]string `json:"states,omitempty"`
	Events    map[string]map[string]string `json:"events,omitempty"`
	Arguments map[string]map[string]string `json:"arguments,omitempty"`
	Results   map[string]map[string]string `json:"results,omitempty"`
	Pushes    map[string]map[string]string `json:"pushes,omitempty"`
	Indexes   map[string]map[string]string `json:"indexes,omitempty"`

	// Detailed is false in the files of releases before 0.8.0. They lack Absent, and the fields behind an
	// application's codec.
	Detailed bool `json:"detailed,omitempty"`
	// Absent lists the fields that can be stored without a value, and what that means: "zero" or "nil".
	Absent map[string]string `json:"absent,omitempty"`

	isPointer map[string]bool // of every field, by its folded name in Absent
}

// Summary returns the summary of d.
func (d Declaration) Summary() Summary { return d.SummaryLike(Summary{Detailed: true}) }

// SummaryLike returns the summary of d that can be compared with a recorded one.
func (d Declaration) SummaryLike(recorded Summary) Summary {
	arguments, results := map[string]*Schema{}, map[string]*Schema{}
	for name, m := range d.Methods {
		arguments[name], results[name] = m.Argument, m.Result
	}
	s := Summary{Name: d.Name, Storage: d.Storage, Detailed: recorded.Detailed, Absent: map[string]string{}, isPointer: map[string]bool{}}
	s.States, s.Events = s.summarize("state", d.States), s.summarize("event", d.Events)
	s.Arguments, s.Results = s.summarize("method", arguments), s.summarize("the result of", results)
	s.Pushes, s.Indexes = s.summarize("push", d.Pushes), s.summarize("index", d.Indexes)
	return s
}

func (s Summary) summarize(role string, schemas map[string]*Schema) map[string]map[string]string {
	// Snapshots and the inputs of workflows are always stored without their zero values.
	compacted := role == "state" && s.Storage != Stored || role == "method" && strings.HasPrefix(s.Name, "workflow.")
	all := map[string]map[string]string{}
	for name, schema := range schemas {
		inner, builtIn := schema, true
		if schema.Inner != nil && s.Detailed {
			inner, builtIn = schema.Inner()
		}
		forms := map[string]string{}
		inner.Root.flatten("", forms, func(path string, f Field) {
			if !builtIn { // the codec may use either name, in exactly this spelling
				forms[path] = fmt.Sprintf("%s (key %s) %s", f.Name, f.Key, forms[path])
			}
			omitsZero := compacted || !builtIn || f.Zero == nil || role == "state" && !inner.Codec.blank(f.Zero, 0)
			s.addField(fmt.Sprintf("%s %s: field %s", role, name, strings.TrimPrefix(path, ".")), f.Type.Kind == Pointer, omitsZero)
		})
		forms[""] = string(schema.Codec) + " " + forms[""]
		all[name] = forms
	}
	return all
}

func (s Summary) addField(name string, isPointer, omitsZero bool) {
	s.isPointer[fold(name)] = isPointer
	if isPointer {
		s.Absent[name] = "nil"
	} else if omitsZero {
		s.Absent[name] = "zero"
	}
}

// flatten adds the form of each path, and calls added after each field of a struct.
func (t *Type) flatten(path string, into map[string]string, added func(path string, f Field)) {
	switch into[path] = t.Name; t.Kind {
	case Pointer: // encoded as its target
		t.Elem.flatten(path, into, added)
	case List, Map:
		t.Elem.flatten(path+"[]", into, added)
	case Struct:
		into[path] = "struct"
		for _, f := range t.Fields {
			f.Type.flatten(path+"."+f.Key, into, added)
			added(path+"."+f.Key, f)
		}
	case Tuple:
		into[path] = fmt.Sprintf("tuple of %d", len(t.Fields))
		for i, f := range t.Fields {
			f.Type.flatten(fmt.Sprintf("%s.%d", path, i), into, added)
		}
	case Leaf:
	}
}

// MissingFromSnapshots returns the fields that an event-sourced state has gained under the same name.
func (s Summary) MissingFromSnapshots(old Summary) (fields []string) {
	for name, paths := range s.States {
		for path := range paths {
			if isNew := old.States[name] != nil && old.States[name][path] == ""; isNew && len(s.Events) > 0 {
				fields = append(fields, strings.TrimPrefix(path, "."))
			}
		}
	}
	sorting.Ascending(fields)
	return fields
}
