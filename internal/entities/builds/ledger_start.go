package builds

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/structure"
)

// This file has the rule for a start: a value whose set of keys is new must declare or remove each key
// of its bindings. It compares only declarations, so it runs none of the application's code.

// A usage says where a type's values may be. Each one includes those before it.
type usage int

const (
	unused        usage = iota
	hasStoredWork       // the cluster has messages or runs, which may have the type's results
	hasData             // the type has entities
	isShared            // another node runs, which may yet store or send something
)

// refusals judges a declaration. Each value is judged alone, so that a fix on top of a rollback is not
// refused for the field of another method.
func (l *ledger) refusals(t Type, isHost bool) []Refusal {
	var all []Refusal
	for _, role := range structure.Roles {
		for _, b := range l.Bindings {
			if b.Value.Role != role || b.SavesOnly {
				continue
			}
			for _, r := range l.refusalsBy(b, t, isHost) {
				r.Type = t.Name
				r.IsAccepted = !r.NeedsCode && l.accepted.covers(r.ID, b.At)
				all = withRefusal(all, r)
			}
		}
	}
	for i, r := range all {
		if r.Lost.Path != "" {
			all[i].Problem, all[i].Advice = r.Problem+alsoIn(r.keys[1:]), t.adviceFor(r.keys)
		}
	}
	return all
}

func (l *ledger) refusalsBy(b binding, t Type, isHost bool) (refusals []Refusal) {
	if isHost && isStored(b.Value.Role) && kindOf(b.Record.Storage) != kindOf(t.Storage) {
		if l.hasSeen(storageID(t.Name, kindOf(t.Storage))) {
			return nil
		}
		return []Refusal{otherStorage(t, b)}
	}
	if !isHost && b.Value.Role == structure.State { // a caller never reads it
		return nil
	}
	isUpcast := isStored(b.Value.Role) && slices.Contains(t.Upcasts, b.Value.Name)
	unseen, hasUnseen := l.unseenKey(t, b.Value)
	// A caller and an upcast only read, so they may lack keys. With a key that nobody writes, they have renamed one.
	mayLackKeys := (isUpcast || !isHost) && !hasUnseen
	for _, k := range l.lacked(t, b) {
		if mayLackKeys || l.wasAdmitted(t, k, isHost) {
			continue
		}
		r := l.lostKey(t, k)
		if isUpcast {
			r.Problem = fmt.Sprintf("the upcast of %s %q lacks the field %s, and reads the field %s, which no build has stored", k.Role, k.Name, k.Field(), unseen.Field())
		}
		refusals = append(refusals, r)
	}
	isRenamedInIndex := b.Value.Role == structure.Index && len(refusals) > 0
	if isHost && !isRenamedInIndex {
		refusals = append(refusals, l.gainedKeys(t, b)...)
	}
	return refusals
}

// wasAdmitted reports whether a node has started with the same keys in the value of k, as before a restart or a rollback.
func (l *ledger) wasAdmitted(t Type, k structure.Key, isHost bool) bool {
	return l.hasSeen(t.keysID(k)) || !isHost && l.hasSeen(t.callerID(k))
}

// withRefusal adds a refusal, unless an earlier one is about the same field. A struct is often both the
// state and the result of several methods, and its field should give one finding.
func withRefusal(all []Refusal, r Refusal) []Refusal {
	isSent := r.Lost.Path != "" && !isStored(r.Lost.Role) && r.Lost.Role != structure.Index
	for i, first := range all {
		if first.ID == r.ID {
			all[i].IsAccepted = first.IsAccepted && r.IsAccepted
		} else if !isSent || first.Lost.Folded().Path != r.Lost.Folded().Path {
			continue
		}
		all[i].from = min(first.from, r.from)
		if !slices.Contains(first.keys, r.keys[0]) {
			all[i].keys = append(first.keys, r.keys[0])
		}
		return all
	}
	return append(all, r)
}

func alsoIn(keys []structure.Key) string {
	var values []string
	for _, k := range keys {
		values = append(values, fmt.Sprintf("%s %q", k.Role, k.Name))
	}
	if values == nil {
		return ""
	}
	return ", also from " + strings.Join(values, ", ")
}

// kindOf returns the same storage for all types that can read each other's entities.
func kindOf(s structure.Storage) structure.Storage {
	if s == structure.Pruned {
		return structure.EventSourced
	}
	return s
}

func otherStorage(t Type, b binding) Refusal {
	return Refusal{
		ID: storageID(t.Name, t.Storage), keys: []structure.Key{b.Value}, from: hasData,
		Problem: fmt.Sprintf("the type was %s and is now %s", b.Record.Storage, t.Storage), Advice: "declare a new type and copy the entities",
	}
}

func storageID(typ string, is structure.Storage) string {
	return FindingID(fmt.Sprintf("storage %q %q", typ, is))
}

// lostKey also refuses a key that a wire.Unknown would keep, because a renamed field reads as zero there too.
func (l *ledger) lostKey(t Type, k structure.Key) Refusal {
	r := Refusal{ID: KeyID(t.Name, k), Lost: k, keys: []structure.Key{k}, from: t.exposure(k)}
	if k.Path == "" {
		r.Problem = fmt.Sprintf("%s %q is gone", k.Role, k.Name)
		r.Advice = "keep the name, or add an upcast for it; to remove it, add " + t.option("Removed", k.Selector())
		return r
	}
	r.Problem = fmt.Sprintf("%s %q: field %s is gone", k.Role, k.Name, k.Field())
	// A snapshot with data in an unknown field is rejected, and deleted events cannot replace it.
	r.NeedsCode = k.Role == structure.State && t.Storage == structure.Pruned && l.WasPruned
	return r
}

// exposure returns the least usage in which the loss of a key can do harm.
func (t Type) exposure(k structure.Key) usage {
	isCall := k.Role == structure.Argument || k.Role == structure.Result
	switch {
	case t.guardsArgument(k):
		return isShared
	case isCall && t.Storage != structure.InMemory: // a run or a message can outlive the entity that has answered it
		return hasStoredWork
	}
	return hasData
}

// guardsArgument reports whether a [Guard] would hold the stored work that has data under a key. It cannot
// if a wire.Unknown keeps the key, and an application's codec may skip the key without naming it.
func (t Type) guardsArgument(k structure.Key) bool {
	return k.Role == structure.Argument && t.Codec == "" && !t.Keeps(k)
}

// gainedKeys refuses the new fields of a value that is computed and then stored, because the stored copies lack them.
func (l *ledger) gainedKeys(t Type, b binding) (refusals []Refusal) {
	// Without all events, no replay could compute a new field either.
	isSnapshot := b.Value.Role == structure.State && b.Record.Storage == structure.EventSourced && !l.WasPruned
	isComputed := isSnapshot || b.Value.Role == structure.Index
	latest, _ := l.latest(b.Value)
	if !isComputed || b.Age != latest.Age {
		return nil
	}
	for _, k := range t.Only(b.Value).KeysNotIn(b.Record) {
		// A field that comes back beside its removal restores an old set of keys, but is no rollback.
		comesBack := k.IsSelected(t.Removed) && !slices.Contains(l.Order, t.declarationID(k))
		if !k.IsSelected(t.StartAtZero) && (comesBack || !l.wasAdmitted(t, k, true)) {
			refusals = append(refusals, gainedKey(t, k))
		}
	}
	return refusals
}

func gainedKey(t Type, k structure.Key) Refusal {
	r := Refusal{ID: FindingID("gained " + KeyID(t.Name, k)), keys: []structure.Key{k}, from: hasData}
	startsAtZero := t.option("StartsAtZero", k.Selector())
	if k.Role == structure.Index {
		r.Problem = fmt.Sprintf("index %q: field %s is new, so the stored entries lack it", k.Name, k.Field())
		r.Advice = "give the index a new name; if the field is zero for all stored entities, add " + startsAtZero
		return r
	}
	r.GainedIn = t.GoName(k)
	r.Problem = fmt.Sprintf("state %q: field %s is new, so it would miss the events before each entity's last snapshot", k.Name, k.Field())
	r.Advice = "give the state a new entity.StateName, so that it is rebuilt from its events; if no stored event sets the field, add " + startsAtZero
	return r
}

// adviceFor says what to do about one field that the code lacks, given its keys in all values.
func (t Type) adviceFor(keys []structure.Key) string {
	first := keys[0]
	selectors := []string{first.Selector()}
	if len(keys) > 1 {
		selectors = []string{first.Field()}
	}
	if first.IsSelected(t.Removed) && slices.Contains(t.Removed, selectors[0]) { // that selector stood beside the field
		selectors = nil
		for _, k := range keys {
			selector := k.Name + ":" + k.Field()
			if slices.Contains(t.Removed, selector) {
				selector = k.Field()
			}
			selectors = append(selectors, selector)
		}
	}
	return fmt.Sprintf("if it was renamed or has a new tag, keep its key with the tag cbor:%q (json with the JSON codec); to remove it, add %s",
		structure.KeyOf(first.Path), t.option("Removed", slices.Compact(selectors)...))
}

func (t Type) isWorkflow() bool { return strings.HasPrefix(t.Name, "workflow.") }

// option returns how the program that declares t writes an option such as entity.Removed.
func (t Type) option(name string, selectors ...string) string {
	var quoted []string
	for _, selector := range selectors {
		quoted = append(quoted, fmt.Sprintf("%.200q", selector))
	}
	list := strings.Join(quoted, ", ")
	switch {
	case t.isModel:
		return fmt.Sprintf("%s to the model's %s", list, name)
	case t.isWorkflow():
		return fmt.Sprintf("the option workflow.%s(%s)", name, list)
	}
	return fmt.Sprintf("the option entity.%s(%s)", name, list)
}

// sift divides refusals into those that apply to a type in some usage, and those whose keys are given up.
func sift(t Type, all []Refusal, u usage) (applying, waived []Refusal) {
	for _, r := range all {
		if u >= r.from {
			applying = append(applying, r)
		} else if !r.IsAccepted {
			// Stored work may have these keys, and must wait for a build that declares or removes them.
			r.keys = slices.DeleteFunc(slices.Clone(r.keys), t.guardsArgument)
		}
		if u < r.from || r.IsAccepted {
			waived = append(waived, r)
		}
	}
	return applying, waived
}
