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

// A Role says what a value is used for. Its text introduces the value's name in a message.
type Role string

// The roles.
const (
	State    Role = "state"
	Event    Role = "event"
	Argument Role = "method"
	Result   Role = "the result of"
	Push     Role = "push"
	Index    Role = "index"
)

// A Break is a difference between two summaries that can lose data or fail calls.
type Break struct {
	Kind            BreakKind
	Role            Role   // empty if the break concerns the whole type
	Name            string // of the state, event, method, push or index
	Path            string // in that value, as in a Summary
	Problem, Advice string
}

// A BreakKind classifies a [Break].
type BreakKind int

// The kinds of breaks.
const (
	OtherType      BreakKind = iota // the type has another name or kind of storage
	ValueGone                       // a state, an event or a method is no longer declared
	FieldGone                       // the new value has no field with the key
	NarrowerNumber                  // the new form holds only some of the old values
	OtherForm                       // the encoded form has changed in any other way
	OtherAbsence                    // a value that is stored as absent is now nil instead of zero, or the reverse
)

// Breaks describes each result of [Summary.Compare], and what to do.
func (s Summary) Breaks(old Summary) (texts []string) {
	for _, b := range s.Compare(old) {
		texts = append(texts, b.Problem+": "+b.Advice)
	}
	return texts
}

// Compare returns each change from old to s that can lose data or fail calls.
func (s Summary) Compare(old Summary) (breaks []Break) {
	if old.Name != s.Name {
		problem := fmt.Sprintf("the type %q is now %q, so its entities start empty", old.Name, s.Name)
		breaks = append(breaks, Break{Kind: OtherType, Problem: problem, Advice: "keep the name"})
	}
	if was, is := strings.Fields(string(old.Storage)), strings.Fields(string(s.Storage)); old.Storage != InMemory && !slices.Equal(was[:min(1, len(was))], is[:min(1, len(is))]) {
		problem := fmt.Sprintf("the type was %s and is now %s", old.Storage, s.Storage)
		return append(breaks, Break{Kind: OtherType, Problem: problem, Advice: "declare a new type and copy the entities"})
	}
	if old.Storage != EventSourced || s.Storage != EventSourced { // otherwise replay replaces a snapshot
		breaks = append(breaks, compare(State, old.States, s.States,
			"keep the name, or add an entity.Upcast for it", "name the new version with entity.StateName and add an entity.Upcast for the old one")...)
	}
	const newMethod = "declare a new method and keep the old one"
	return slices.Concat(breaks,
		compare(Event, old.Events, s.Events,
			"keep the name, or add an entity.Upcast for it", "give the new version another name and add an entity.Upcast for the old one"),
		compare(Argument, old.Arguments, s.Arguments,
			"pending messages, reminders and retries may use it: keep it, or give its name to Op.Alias", newMethod),
		compare(Result, old.Results, s.Results, "", newMethod),
		compare(Push, old.Pushes, s.Pushes, "", "declare a new push, and send both for a while"),
		changedIndexes(old.Indexes, s.Indexes), s.changedPointers(old))
}

// changedPointers reports the fields whose stored absence has another meaning now.
func (s Summary) changedPointers(old Summary) (breaks []Break) {
	for _, field := range sorting.Keys(old.Absent) {
		b := Break{Kind: OtherAbsence, Advice: "add a new field instead, or name a new version"}
		isPointer, exists := s.isPointer[fold(field)]
		switch was := old.Absent[field]; {
		case !exists || was == s.Absent[field]:
		case was == "zero" && isPointer:
			b.Problem = field + " is now a pointer, so a stored zero would be read as nil"
		case was == "nil" && !isPointer:
			b.Problem = field + " is no longer a pointer, so a stored nil would be read as zero"
		}
		if b.Problem != "" {
			breaks = append(breaks, b)
		}
	}
	return breaks
}

// changedIndexes reports any change of a value, because even a new field would stay unset in the stored entries.
func changedIndexes(old, current map[string]map[string]string) (breaks []Break) {
	for _, name := range sorting.Keys(old) {
		if value, declared := current[name]; declared && !maps.Equal(value, old[name]) {
			problem := fmt.Sprintf("the value of index %q has changed, and its stored entries have not", name)
			breaks = append(breaks, Break{Kind: OtherForm, Role: Index, Name: name, Problem: problem, Advice: "give the index a new name"})
		}
	}
	return breaks
}

// compare checks the values of one role. With empty advice for that, a missing one is not reported.
func compare(role Role, old, current map[string]map[string]string, ifMissing, ifChanged string) (breaks []Break) {
	for _, name := range sorting.Keys(old) {
		if current[name] == nil {
			if ifMissing != "" {
				breaks = append(breaks, Break{Kind: ValueGone, Role: role, Name: name, Problem: fmt.Sprintf("%s %q is gone", role, name), Advice: ifMissing})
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
			if was != is && (was == Recursive && is == "struct" || was == "struct" && is == Recursive) {
				reported = append(reported, path) // one summary has these fields at another path
				continue
			}
			otherValue := role == Argument && was != is && strings.HasSuffix(was, "float32") // a retry's 0.1 is another number
			if readable(was, is) && !otherValue || slices.ContainsFunc(reported, func(p string) bool { return isBelow(path, p) }) {
				continue
			}
			reported = append(reported, path)
			kind, problem, advice := describe(path, was, is)
			breaks = append(breaks, Break{kind, role, name, path, fmt.Sprintf("%s %q: %s", role, name, problem), advice + "; or " + ifChanged})
		}
	}
	return breaks
}

// isBelow reports whether a path leads to a part of the value at parent.
func isBelow(path, parent string) bool {
	return strings.HasPrefix(path, parent+".") || strings.HasPrefix(path, parent+"[")
}

// KeyOf returns the key of the last field in a path.
func KeyOf(path string) string { return path[strings.LastIndex(path, ".")+1:] }

func describe(path, was, is string) (kind BreakKind, problem, advice string) {
	field, kind := strings.TrimPrefix(path, "."), OtherForm
	if readable(is, was) {
		kind = NarrowerNumber
	}
	switch {
	case path == "":
		return kind, fmt.Sprintf("it was %s and is now %s", was, is), "change it back"
	case is == "":
		advice = fmt.Sprintf("if it was renamed or has a new tag, keep its key with the tag cbor:%q (json with the JSON codec)", KeyOf(path))
		return FieldGone, fmt.Sprintf("field %s is gone", field), advice
	default:
		return kind, fmt.Sprintf("field %s was %s and is now %s", field, was, is), "add a new field instead"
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
