package structure

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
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

// Hidden returns the fields that [Schema.Hidden] finds anywhere in d.
func (d Declaration) Hidden() (fields []string) {
	all := slices.AppendSeq(slices.Collect(maps.Values(d.States)), maps.Values(d.Events))
	all = slices.AppendSeq(all, maps.Values(d.Pushes))
	all = slices.AppendSeq(all, maps.Values(d.Indexes))
	for _, m := range slices.Collect(maps.Values(d.Methods)) {
		all = append(all, m.Argument, m.Result)
	}
	for _, s := range all {
		fields = append(fields, s.Hidden()...)
	}
	sorting.Ascending(fields)
	return slices.Compact(fields)
}

// HiddenAdvice says what to do about a field that Hidden returns.
const HiddenAdvice = `add the tag cbor:"FieldName" to store and send it, or cbor:"-" to confirm that it is left out`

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

// Breaks describes each change from old to s that loses data or fails calls, and what to do.
func (s Summary) Breaks(old Summary) (breaks []string) {
	if old.Name != s.Name {
		breaks = append(breaks, fmt.Sprintf("the type %q is now %q, so its entities start empty: keep the name", old.Name, s.Name))
	}
	if was, is := strings.Fields(string(old.Storage)), strings.Fields(string(s.Storage)); old.Storage != InMemory && !slices.Equal(was[:min(1, len(was))], is[:1]) {
		return append(breaks, fmt.Sprintf("the type was %s and is now %s: declare a new type and copy the entities", old.Storage, s.Storage))
	}
	if old.Storage != EventSourced || s.Storage != EventSourced { // otherwise replay replaces a snapshot
		breaks = append(breaks, compare("state", old.States, s.States,
			"keep the name, or add an entity.Upcast for it", "name the new version with entity.StateName and add an entity.Upcast for the old one")...)
	}
	const newMethod = "declare a new method and keep the old one"
	return slices.Concat(breaks,
		compare("event", old.Events, s.Events,
			"keep the name, or add an entity.Upcast for it", "give the new version another name and add an entity.Upcast for the old one"),
		compare("method", old.Arguments, s.Arguments,
			"pending messages, reminders and retries may use it: keep it, or give its name to Op.Alias", newMethod),
		compare("the result of", old.Results, s.Results, "", newMethod),
		compare("push", old.Pushes, s.Pushes, "", "declare a new push, and send both for a while"),
		changedIndexes(old.Indexes, s.Indexes), s.changedPointers(old))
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

// changedPointers reports the fields whose stored absence has another meaning now.
func (s Summary) changedPointers(old Summary) (breaks []string) {
	for _, field := range sorting.Keys(old.Absent) {
		isPointer, exists := s.isPointer[fold(field)]
		switch was := old.Absent[field]; {
		case !exists || was == s.Absent[field]:
		case was == "zero" && isPointer:
			breaks = append(breaks, field+" is now a pointer, so a stored zero would be read as nil: add a new field instead, or name a new version")
		case was == "nil" && !isPointer:
			breaks = append(breaks, field+" is no longer a pointer, so a stored nil would be read as zero: add a new field instead, or name a new version")
		}
	}
	return breaks
}

// changedIndexes reports any change of a value, because even a new field would stay unset in the stored entries.
func changedIndexes(old, current map[string]map[string]string) (breaks []string) {
	for _, name := range sorting.Keys(old) {
		if value, declared := current[name]; declared && !maps.Equal(value, old[name]) {
			breaks = append(breaks, fmt.Sprintf("the value of index %q has changed, and its stored entries have not: give the index a new name", name))
		}
	}
	return breaks
}

// compare checks the values of one role. With empty advice for that, a missing one is not reported.
func compare(role string, old, current map[string]map[string]string, ifMissing, ifChanged string) (breaks []string) {
	for _, name := range sorting.Keys(old) {
		if current[name] == nil {
			if ifMissing != "" {
				breaks = append(breaks, fmt.Sprintf("%s %q is gone: %s", role, name, ifMissing))
			}
			continue
		}
		folded := map[string]string{}
		for _, path := range sorting.Keys(current[name]) {
			if old[name][path] == "" {
				folded[fold(path)] = current[name][path]
			}
		}
		var reported []string // what lies below these needs no line of its own
		for _, path := range sorting.Keys(old[name]) {
			was, is := old[name][path], current[name][path]
			if is == "" {
				is = folded[fold(path)]
			}
			otherValue := role == "method" && was != is && strings.HasSuffix(was, "float32") // a retry's 0.1 is another number
			if readable(was, is) && !otherValue || slices.ContainsFunc(reported, func(p string) bool { return strings.HasPrefix(path, p+".") || strings.HasPrefix(path, p+"[") }) {
				continue
			}
			reported = append(reported, path)
			breaks = append(breaks, fmt.Sprintf("%s %q: %s; or %s", role, name, describe(path, was, is), ifChanged))
		}
	}
	return breaks
}

func describe(path, was, is string) string {
	switch key := path[strings.LastIndex(path, ".")+1:]; {
	case path == "":
		return fmt.Sprintf("it was %s and is now %s: change it back", was, is)
	case is == "":
		return fmt.Sprintf("field %s is gone: if it was renamed or has a new tag, keep its key with the tag cbor:%q (json with the JSON codec)", strings.TrimPrefix(path, "."), key)
	default:
		return fmt.Sprintf("field %s was %s and is now %s: add a new field instead", strings.TrimPrefix(path, "."), was, is)
	}
}

var number = regexp.MustCompile(`^(.*?)\b(u?int|float)(\d+)(\]?)$`)

// readable reports whether a value of one form always decodes as another: the same, or a wider number.
func readable(was, is string) bool {
	a, b := number.FindStringSubmatch(was), number.FindStringSubmatch(is)
	if was == is || a == nil || b == nil || a[1] != b[1] || a[4] != b[4] {
		return was == is
	}
	from, _ := strconv.Atoi(a[3])
	to, _ := strconv.Atoi(b[3])
	return to > from && (a[2] == b[2] || a[2] == "uint" && b[2] == "int")
}
