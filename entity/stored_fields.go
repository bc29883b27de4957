package entity

import (
	"slices"
	"strings"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/engine"
)

// Removed declares that stored fields were removed on purpose, so their data may be lost. Without it, Join refuses a state
// or an event that lacks a field of an earlier build, because a renamed field would read as zero.
//
// Name each field by the path of its stored keys, as in "Coupon" or "Lines[].Gift". That applies to the state and to all
// events. To name a field of only one event, put the event's name first, as in "paid:Note".
//
// An entity's next save erases the data, unless its struct embeds wire.Unknown. Stored events are never rewritten.
func Removed(fields ...string) Option {
	return func(o *settings) { o.removed += strings.Join(fields, "\n") + "\n" }
}

// StartsAtZero declares that no stored event sets these new fields of an event-sourced state, so the existing snapshots
// remain valid. If Apply computes a new field from existing events, give the state a new [StateName] instead. Join
// refuses a new field that has neither. Name the fields as for [Removed].
func StartsAtZero(fields ...string) Option {
	return func(o *settings) { o.startAtZero += strings.Join(fields, "\n") + "\n" }
}

// fieldsIn splits a setting that has one field on each line.
func fieldsIn(lines string) []string {
	return strings.FieldsFunc(lines, func(r rune) bool { return r == '\n' })
}

// joinedAs returns what the node records of a type.
func joinedAs(t *definition, role string) (builds.Joined, error) {
	declared, err := t.declaration()
	return builds.Joined{
		Declaration: declared, Role: role, Removed: fieldsIn(t.settings.removed), StartAtZero: fieldsIn(t.settings.startAtZero),
		Views: slices.DeleteFunc(sorting.Keys(declared.Methods), func(name string) bool { return !t.isView(name) }),
	}.Cached(), err
}

// isRecorded reports whether a node records the type as it is. Tasks and workflows add their own declarations.
func isRecorded(t *definition, n *troupe.Node) bool {
	return !ownType.MatchString(t.name) && n.Store() != nil
}

// admitType refuses a declaration that would misread the stored entities. It returns what the node should record.
func admitType(t *definition, n *troupe.Node, role string) (builds.Joined, error) {
	if !isRecorded(t, n) {
		return builds.Joined{}, nil
	}
	joined, err := joinedAs(t, role)
	if err != nil {
		return joined, nil //nolint:nilerr // newHost reports it
	}
	return joined, builds.Of(n).AdmitType(joined)
}

// guardOf returns nil in a Sandbox, which records no builds.
func guardOf(t *definition, host any) engine.Guard {
	n, isNode := host.(*troupe.Node)
	if !isNode || !isRecorded(t, n) {
		return nil
	}
	return builds.Of(n).Guard(t.name, func() builds.Joined {
		joined, _ := joinedAs(t, "") // newHost has reported any error
		return joined
	})
}
