package builds

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
)

// A Change is something that one build writes or sends, and that another build may not read.
type Change struct {
	// ID is that of the [Refusal] with the same cause, or empty if there can be none.
	ID              string
	Type            string
	Problem, Advice string
	Harm            Harm
	// Subject names what would not be read, such as `the field cents of state "state"`.
	Subject string
	// Field is a stored field that the reader lacks, and Key the last key of its path. Both may be zero.
	Field structure.Key
	Key   string
	// MayBeRenamed means that the reader has a new field that could take the place of that one.
	MayBeRenamed bool
	// Predecessors is set in a rollback, and has the keys of those fields. The writer has either renamed one of
	// them, or removed it after it was emptied. Only the data shows which.
	Predecessors []string
	// IsType means that the reader lacks the whole type.
	IsType bool
	// IsReversible means that the data survives the reader, and that the reader has no other use for it. That
	// holds for the kept fields and the types that the writer has only added.
	IsReversible bool
}

// A Harm is the evidence that shows a [Change] to be harmful.
type Harm int

// The kinds of evidence.
const (
	// IfLoadFails is for changes that loading an entity reveals by itself, if they do any harm.
	IfLoadFails Harm = iota
	// IfFieldHasData is for a stored field, which may have been emptied before its removal.
	IfFieldHasData
	// IfTypeHasData is for changes that affect every entity, or that loading does not reveal.
	IfTypeHasData
	// Always is for calls, which leave no evidence in the store.
	Always
)

// Changes returns what b may not read of the data and calls of another build. Stored messages, runs and
// tasks are not its concern, because the check reads those. isRollback means that b is the earlier build.
func (b *Build) Changes(writer *Build, isRollback bool) (changes []Change) {
	for _, name := range sorting.Keys(writer.Types) {
		old := writer.Types[name]
		if t, isJoined := b.Types[name]; isJoined {
			changes = append(changes, t.changes(old, isRollback)...)
		} else if writer.hasEntities(name) {
			changes = append(changes, Change{
				ID: typeID(name), Type: name, Subject: "its entities", Harm: IfTypeHasData, IsType: true, IsReversible: !b.addsEntities(writer),
				Problem: "the build does not join this type, so its entities would no longer be read",
				Advice:  "if you have renamed the type, keep its old name; to remove it, first erase its entities",
			})
		}
	}
	return changes
}

// hasEntities reports whether the build stores the application's entities under a type's name.
func (b *Build) hasEntities(typ string) bool {
	t := b.Types[typ]
	return b.Hosts(typ) && len(t.States)+len(t.Events) > 0 && t.Storage != structure.InMemory
}

func (b *Build) addsEntities(to *Build) bool {
	return slices.ContainsFunc(sorting.Keys(b.Types), func(name string) bool { return b.hasEntities(name) && !to.hasEntities(name) })
}

func (t Type) changes(old Type, isRollback bool) (changes []Change) {
	for _, b := range t.CompareWith(old.Record) {
		c := Change{Type: t.Name, Problem: b.Problem, Advice: b.Advice, Subject: subjectOf(b), Harm: IfTypeHasData}
		applies := true
		switch {
		case b.Kind == structure.OtherType:
			c.ID = storageID(t.Name, t.Storage)
		case (t.Codec == "") != (old.Codec == ""): // only the data shows what a codec of the application accepts
			applies = false
		case b.Role == structure.State || b.Role == structure.Event:
			applies = old.Storage != structure.InMemory && !slices.Contains(old.Upcasts, b.Name) && !t.removes(b)
			t.judgeStored(&c, old, b, isRollback)
		case b.Role != structure.Index:
			applies, c.Harm = t.isMisread(old, b, isRollback), Always
		}
		if applies {
			changes = append(changes, c)
		}
	}
	return changes
}

// removes reports whether entity.Removed declares a break.
func (t Type) removes(b structure.Break) bool {
	return b.Kind == structure.FieldGone && b.Key().IsSelected(t.Removed)
}

// judgeStored completes the change for a break in a state or an event.
func (t Type) judgeStored(c *Change, old Type, b structure.Break, isRollback bool) {
	if b.Kind == structure.ValueGone || b.Kind == structure.NarrowerNumber || slices.Contains(t.Upcasts, b.Name) {
		c.Harm = IfLoadFails
		return
	}
	if b.Kind != structure.FieldGone {
		return
	}
	c.ID, c.Field, c.Advice = KeyID(t.Name, b.Key()), b.Key(), AdviceFor(b.Key())
	successors, isCertain := t.Successors(old.Record, b)
	c.Key, c.MayBeRenamed = structure.KeyOf(b.Path), len(successors) > 0
	if isRollback && !isCertain && b.Role == structure.State {
		c.Predecessors = successors
	}
	c.IsReversible = !c.MayBeRenamed && t.Keeps(b)
	// A state's field may have been emptied, and an unrelated one added. An event cannot be emptied. The
	// earlier build's field is not a new one, and still has the data from before the rename.
	isRename := isCertain || c.MayBeRenamed && (isRollback || b.Role == structure.Event)
	if !isRename {
		c.Harm = IfFieldHasData
	}
}

// isMisread reports whether a break in an argument, a result or a push is harmful by itself. A method or
// a field that is only removed is not: the release before may have stopped using it.
func (t Type) isMisread(old Type, b structure.Break, isRollback bool) bool {
	switch b.Kind {
	case structure.FieldGone:
		successors, _ := t.Successors(old.Record, b)
		return len(successors) > 0
	case structure.NarrowerNumber: // widening it was no break
		return !isRollback
	default:
		return b.Kind == structure.OtherForm
	}
}

func subjectOf(b structure.Break) string {
	value := fmt.Sprintf("%s %q", b.Role, b.Name)
	switch {
	case b.Role == "":
		return "its entities"
	case b.Kind == structure.NarrowerNumber:
		return "a large number in " + value
	case b.Path == "":
		return value
	default:
		return fmt.Sprintf("the field %s of %s", strings.TrimPrefix(b.Path, "."), value)
	}
}

// RenamedProjections returns, by the old name, each projection in whose place b has another one with the same source.
func (b *Build) RenamedProjections(old *Build) map[string]string {
	renamed := map[string]string{}
	for was, p := range old.Projections {
		for _, is := range sorting.Keys(b.Projections) {
			if b.Projections[was].Source == "" && old.Projections[is].Source == "" && b.Projections[is].Source == p.Source {
				renamed[was] = is
			}
		}
	}
	return renamed
}

// Obstacles returns why the build old could not take over again once b has used all that it declares.
func (b *Build) Obstacles(old *Build) (reasons []string) {
	add := func(typ, format string, args ...any) {
		reasons = append(reasons, typ+": "+fmt.Sprintf(format, args...))
	}
	for _, c := range old.Changes(b, true) {
		switch {
		case c.IsReversible:
		case c.Harm == Always:
			add(c.Type, "the two builds would misread %s in each other's calls", c.Subject)
		default:
			add(c.Type, "once this build has stored %s, the previous one would lose or not read that data", c.Subject)
		}
	}
	for _, name := range sorting.Keys(b.Types) {
		is := b.Types[name]
		was, wasJoined := old.Types[name]
		if wasJoined && is.StartVersion > was.Version {
			add(name, "this build starts runs with version %d, which would wait under the previous one's version %d", is.StartVersion, was.Version)
		}
		if old.hasEntities(name) && b.hasEntities(name) {
			for _, method := range sorting.Keys(is.Arguments) {
				if _, wasDeclared := was.Arguments[method]; !wasDeclared && !slices.Contains(is.views, method) {
					add(name, "once this build has stored a message or a reminder for the method %q, the previous one could not handle it", method)
				}
			}
		}
		if was.FixedShards && is.FixedShards && was.Shards != is.Shards {
			add(name, "the previous build declares %d shards, and this one %d", was.Shards, is.Shards)
		}
	}
	renamed := b.RenamedProjections(old)
	for _, was := range sorting.Keys(renamed) {
		add("projection "+was, "it would repeat the events that %q has handled", renamed[was])
	}
	return reasons
}
