package builds

import (
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
)

// This file changes a ledger when a declaration is admitted.

// enter adds the declaration of a host. waived has the refusals that were accepted, or that concern no data.
func (l *ledger) enter(t Type, waived []Refusal, now time.Time) {
	l.see(t)
	var remaining []binding
	for _, b := range l.Bindings {
		if rest, stillBinds := l.replace(b, t, waived); stillBinds {
			remaining = append(remaining, rest)
		}
	}
	for _, value := range t.Values() {
		remaining = append(remaining, l.bindingOf(t, value, now))
	}
	l.Bindings = remaining
	l.GivenUp = slices.DeleteFunc(l.GivenUp, t.Lists)
}

// see notes the keys of t, so that it is admitted again at each restart and rollback.
func (l *ledger) see(t Type) {
	seen := []string{storageID(t.Name, kindOf(t.Storage))}
	var declarations []string
	for _, role := range structure.Roles {
		names := structure.Key{Role: role}
		seen = append(seen, t.keysID(names))
		declarations = append(declarations, t.declarationID(names))
	}
	for _, value := range t.WithUpcastsStored().Values() {
		seen = append(seen, t.keysID(anyField(value)))
		declarations = append(declarations, t.declarationID(anyField(value)))
		for _, value.Path = range sorting.Keys(t.Forms(value.Role)[value.Name]) {
			seen = append(seen, KeyID(t.Name, value))
		}
	}
	l.addSeen(seen)
	l.Order = append(l.Order, slices.DeleteFunc(declarations, func(id string) bool { return slices.Contains(l.Order, id) })...)
	l.WasPruned = l.WasPruned || t.Storage == structure.Pruned
}

// seeCaller notes the values in which a caller is ahead of all hosts. Their next release might otherwise get its restart refused.
func (l *ledger) seeCaller(t Type) {
	for _, value := range t.Values() {
		_, isHosted := l.latest(value)
		if _, isAhead := l.unseenKey(t, value); isAhead && isHosted {
			l.addSeen([]string{t.callerID(anyField(value))})
		}
	}
}

func (l *ledger) addSeen(ids []string) {
	l.Seen = append(l.Seen, ids...)
	sorting.Ascending(l.Seen)
	l.Seen = slices.Compact(l.Seen)
}

// replace returns b without the keys that t gives up, and reports whether t lacks any of the others.
func (l *ledger) replace(b binding, t Type, waived []Refusal) (rest binding, stillBinds bool) {
	isWaived := func(k structure.Key) bool {
		return slices.ContainsFunc(waived, func(r Refusal) bool { return slices.Contains(r.keys, k) })
	}
	latest, _ := l.latest(b.Value)
	wasRolledBack := false
	for _, k := range b.missingIn(t) {
		if !isWaived(k) && !l.removes(t, b, k) {
			continue
		}
		if k.Path == "" {
			return b, false
		}
		l.giveUp(k)
		wasRolledBack = wasRolledBack || !latest.Record.Lists(k)
		b.Record = b.Record.Without(k)
	}
	stillBinds = !t.Covers(b.Record) && !isWaived(b.Value)
	// If a feature was removed after its rollback and ships again, it is later than that removal.
	if wasRolledBack && !stillBinds && b.Age < len(l.Order) {
		l.Order[b.Age] = ""
	}
	return b, stillBinds
}

func (l *ledger) giveUp(k structure.Key) {
	canBeSkipped := isStored(k.Role) || k.Role == structure.Argument
	if canBeSkipped && !slices.Contains(l.GivenUp, k.Folded()) {
		l.GivenUp = append(l.GivenUp, k.Folded())
	}
}

func (l *ledger) bindingOf(t Type, value structure.Key, now time.Time) binding {
	b := binding{Value: value, Record: t.Only(value), Removed: t.Removed, Age: l.age(t, anyField(value)), NamesAge: l.age(t, value), At: now.UTC()}
	if l.WasPruned && t.Storage == structure.EventSourced {
		b.Record.Storage = structure.Pruned
	}
	// A new time only ends acceptances. Without any, the old one stays, so that a restart writes nothing.
	for _, old := range l.Bindings {
		if old.Value == value && old.Age == b.Age && !l.accepted.hasAnySince(old.At) {
			b.At = old.At
		}
	}
	return b
}

// seed fills an empty ledger from the recorded builds of the releases that kept none.
func (l *ledger) seed(hosts []host) {
	if len(hosts) == 0 {
		return
	}
	byFirstStart := slices.Clone(hosts)
	sorting.Func(byFirstStart, func(a, b host) int { return a.Number - b.Number })
	for _, h := range byFirstStart {
		l.see(h.Type)
	}
	for _, h := range hosts {
		l.enter(h.Type, nil, h.Started)
	}
	// Those releases let a build drop keys without entity.Removed. That must not get a later build refused.
	last := hosts[len(hosts)-1].Type
	for i, b := range l.Bindings {
		l.Bindings[i].SavesOnly = l.precedes(b, last)
	}
	l.Bindings = slices.DeleteFunc(l.Bindings, func(b binding) bool { return b.SavesOnly && !isStored(b.Value.Role) && !b.isRenamedInput(last) })
}

// isRenamedInput reports whether b is the input of a workflow, in which a struct has lost one key and gained another in t.
// Release 0.13.0 stalled the runs that have data under the lost key, so they must not go on after an upgrade.
func (b binding) isRenamedInput(t Type) bool {
	if !t.isWorkflow() || b.Value.Role != structure.Argument {
		return false
	}
	structOf := func(k structure.Key) string { return strings.TrimSuffix(k.Path, structure.KeyOf(k.Path)) }
	gained := t.Only(b.Value).KeysNotIn(b.Record)
	return slices.ContainsFunc(b.missingIn(t), func(lost structure.Key) bool {
		return slices.ContainsFunc(gained, func(k structure.Key) bool { return structOf(k) == structOf(lost) })
	})
}

// precedes reports whether t has replaced b in a deployment, as opposed to a rollback or an upcast.
func (l *ledger) precedes(b binding, t Type) bool {
	switch {
	case t.Stores(b.Value.Role, b.Value.Name):
		return b.Age < l.age(t, anyField(b.Value))
	case t.WithUpcastsStored().Stores(b.Value.Role, b.Value.Name):
		return false
	}
	return b.NamesAge < l.age(t, b.Value)
}
