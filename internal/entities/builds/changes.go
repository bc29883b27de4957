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
	// IsType means that the reader lacks the whole type.
	IsType bool
	// IsReversible means that the data survives the reader, as that of a type which the writer has only added.
	IsReversible bool
}

// A Harm is the evidence that shows a [Change] to be harmful.
type Harm int

// The kinds of evidence.
const (
	// IfLoadFails is for changes that a ledger or the load of an entity reveals by itself, if they do any harm.
	IfLoadFails Harm = iota
	// IfCallHasData is for a field of an argument, which a ledger or a stored message reveals likewise.
	IfCallHasData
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
		harm, applies := t.harmOf(b, old, isRollback)
		c := Change{Type: t.Name, Problem: b.Problem, Advice: b.Advice, Subject: subjectOf(b), Harm: harm}
		if b.Kind == structure.OtherType {
			c.ID = storageID(t.Name, t.Storage)
		} else if b.Kind == structure.FieldGone {
			c.ID = KeyID(t.Name, b.Key())
		}
		if applies {
			changes = append(changes, c)
		}
	}
	return changes
}

// harmOf returns the evidence that a break needs, and reports whether it can do any harm.
func (t Type) harmOf(b structure.Break, old Type, isRollback bool) (_ Harm, applies bool) {
	isFieldLost := b.Kind == structure.FieldGone && !b.Key().IsSelected(t.Removed) && !t.Keeps(b.Key())
	// No node refuses a rollback, so only the check can say that it would undo an accepted rename.
	undoesRename := b.Kind == structure.FieldGone && isRollback && !t.guardsArgument(b.Key()) && old.dropsKeyOf(t, b.Key())
	switch {
	case b.Kind == structure.OtherType:
		return IfTypeHasData, true
	case (t.Codec == "") != (old.Codec == ""): // only the data shows what a codec of the application accepts
		return IfLoadFails, false
	case isStored(b.Role) && !old.Stores(b.Role, b.Name):
		return IfLoadFails, false
	case undoesRename && isStored(b.Role):
		return IfTypeHasData, true
	case undoesRename:
		return Always, true
	case b.Kind == structure.FieldGone && b.Role == structure.Argument:
		return IfCallHasData, isFieldLost
	case b.Kind == structure.FieldGone: // a reader may ignore the fields of a result or a push
		return IfLoadFails, isFieldLost && isStored(b.Role)
	case b.Role == structure.Index && differsOnlyInKeys(t.Indexes[b.Name], old.Indexes[b.Name]):
		return IfLoadFails, true
	case isStored(b.Role) && (b.Kind != structure.OtherForm || slices.Contains(t.Upcasts, b.Name)):
		return IfLoadFails, true
	case isStored(b.Role) || b.Role == structure.Index:
		return IfTypeHasData, true
	case b.Kind == structure.NarrowerNumber: // widening it was no break
		return Always, !isRollback
	}
	return Always, b.Kind == structure.OtherForm // the release before may have stopped using a removed method
}

// dropsKeyOf reports whether t lacks a key that another build has in the value of k, without naming it in entity.Removed.
func (t Type) dropsKeyOf(other Type, k structure.Key) bool {
	return slices.ContainsFunc(other.Only(k).KeysNotIn(t.Record), func(lacked structure.Key) bool { return !lacked.IsSelected(t.Removed) })
}

// differsOnlyInKeys reports whether each path that two summaries share has the same form in both.
func differsOnlyInKeys(a, b map[string]string) bool {
	return !slices.ContainsFunc(sorting.Keys(a), func(path string) bool { return b[path] != "" && b[path] != a[path] })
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
		case c.Harm == IfCallHasData:
			add(c.Type, "once this build has set %s, the previous one would refuse those calls", c.Subject)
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
