package builds

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/structure"
)

// This file has the rule for a save, an event and an argument: code must not drop data under a key that nobody has given up.

// A verdict says whether code may drop a value that it has skipped.
type verdict int

const (
	unset     verdict = iota // it is no data
	givenUp                  // its key was removed on purpose
	unlisted                 // no host has declared its key since the records began
	protected                // a binding has its key
)

// judge returns the verdict on a value that t has skipped, and its key as the ledger lists it.
func (l *ledger) judge(t Type, v structure.SkippedValue) (structure.Key, verdict) {
	found, isListed := unset, false
	for _, b := range l.Bindings {
		for _, k := range b.keysOf(t, v) {
			field, _ := b.Record.TypeOf(v)
			isListed = true
			switch {
			case !field.HasData(v):
			case l.removes(t, b, k) || l.accepted.covers(KeyID(t.Name, k), b.At):
				found = givenUp
			default:
				return k, protected
			}
		}
	}
	switch {
	case isListed:
		return v.Key, found
	case v.LooksZero():
		return v.Key, unset
	case v.IsSelected(t.Removed), l.wasGivenUp(t, v.Key):
		return v.Key, givenUp
	}
	return v.Key, unlisted
}

// wasGivenUp reports whether a key that no binding has was removed or accepted. An argument's method may have been renamed since.
func (l *ledger) wasGivenUp(t Type, k structure.Key) bool {
	names := []string{k.Name}
	if k.Role == structure.Argument {
		names = t.namesOf(k.Name)
	}
	return slices.ContainsFunc(names, func(name string) bool {
		k.Name = name
		return slices.Contains(l.GivenUp, k.Folded()) || l.accepted.covers(KeyID(t.Name, k), time.Time{})
	})
}

// keysOf returns the keys of b under which a skipped value may be stored.
func (b binding) keysOf(t Type, v structure.SkippedValue) []structure.Key {
	if b.Value.Role != v.Role || b.Value.Name != v.Name {
		return nil
	}
	if v.Path == structure.AnyPath { // the codec has not named it
		return b.missingIn(t)
	}
	if k := b.Record.RecordedKey(v); b.Record.Declares(k) {
		return []structure.Key{k}
	}
	return nil
}

// refusesArgument reports whether a call must not be handled. stored is when it was stored, or zero.
func (l *ledger) refusesArgument(v verdict, stored time.Time) bool {
	// A caller can be ahead of all hosts, so an unlisted key counts too. Only before the ledger could a host drop one silently.
	precedesLedger := !stored.IsZero() && stored.Before(l.Since)
	return v == protected || v == unlisted && !precedesLedger
}

// refusesEvents reports whether an entity must emit no event, because its replay has skipped a value under k.
// A key that a deployment dropped before the ledger began must not block its entities after the upgrade.
func (l *ledger) refusesEvents(k structure.Key, v verdict) bool {
	needsKey := func(b binding) bool { return !b.SavesOnly && b.Record.Declares(k) }
	return v == protected && slices.ContainsFunc(l.Bindings, needsKey)
}
