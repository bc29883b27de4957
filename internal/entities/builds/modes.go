package builds

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// One program can run in several modes that host different types. Without roles, all its builds belong to
// one service. This file has the facts that distinguish a build of another mode from an earlier release.

// Added returns the types that b hosts and that another build does not.
func (b *Build) Added(to *Build) []string {
	return slices.DeleteFunc(sorting.Keys(b.Types), func(name string) bool { return !b.Hosts(name) || to.Hosts(name) })
}

// Renames reports whether b has added a type that resembles a type of old, and so may be that one under a new name.
func (b *Build) Renames(old *Build, typ string) bool {
	return slices.ContainsFunc(b.Added(old), func(name string) bool { return b.Types[name].resembles(old.Types[typ]) })
}

// resembles reports whether t has the methods of another type, or whether one's state has all fields of the other's.
func (t Type) resembles(other Type) bool {
	for name, forms := range t.States {
		if includes(forms, other.States[name]) || includes(other.States[name], forms) {
			return true
		}
	}
	methods := sorting.Keys(t.Arguments)
	hasAll := !slices.ContainsFunc(sorting.Keys(other.Arguments), func(name string) bool { return !slices.Contains(methods, name) })
	isTelling := len(other.Arguments) > 1 || len(methods) == len(other.Arguments) // many unrelated types have one method in common
	return len(t.States)+len(t.Events) > 0 && hasAll && isTelling
}

// includes reports whether the summary of a value has all paths of another one. A value with only one path
// is a plain number or string, which many unrelated types have.
func includes(whole, part map[string]string) bool {
	for path, form := range part {
		if whole[path] != form {
			return false
		}
	}
	return len(part) > 1
}
