package builds

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
)

// This file has the rules by which a node refuses to start. They compare only declarations, so they run none of the
// application's code. The check applies the same rules.

// A Refusal is a change that would misread stored data. It applies only if its subject has data.
type Refusal struct {
	ID string
	// Type is the entity type whose entities are affected, and Projection the projection. One of them is empty.
	Type, Projection string
	Problem, Advice  string
	// Lost is the key that the build lacks, if that is the problem.
	Lost structure.Key
	// GainedIn is the Go name of the state's field that snapshots lack, or that contains what they lack. It may be empty.
	GainedIn   string
	IsAccepted bool
	// NeedsCode means that an acceptance does not apply, because the entities would not load.
	NeedsCode bool
}

// RefusalsOf judges a type that a node is about to host.
func (h *History) RefusalsOf(t Type) (refusals []Refusal) {
	hosts, own := h.hostsOf(t.Name), t.KeysHash()
	refusals = h.misreadByUpcasts(hosts, t)
	// Restarts and rollbacks must always work. Their saves are refused instead.
	if slices.ContainsFunc(hosts, func(b host) bool { return b.KeysHash() == own }) {
		return refusals
	}
	wasPruned := slices.ContainsFunc(hosts, func(b host) bool { return b.Storage == structure.Pruned })
	for _, old := range h.predecessors(hosts, t) {
		if !isStoredAlike(old.Storage, t.Storage) {
			refusals = append(refusals, h.otherStorage(t, old.Type))
			continue
		}
		refusals = append(refusals, h.lostKeys(t, old.Type, wasPruned)...)
		if old.Storage == structure.EventSourced && !wasPruned { // otherwise no replay could compute a new field
			refusals = append(refusals, h.gainedKeys(t, old.Type)...)
		}
	}
	return distinct(refusals)
}

// hasHosted reports whether a build has stored the same keys as t, and has read the same ones in its upcasts. Then
// [History.RefusalsOf] refuses nothing, even in a history with further builds.
func (h *History) hasHosted(t Type) bool {
	stored, read := t.KeysHash(), t.WithUpcastsStored().KeysHash()
	return slices.ContainsFunc(h.hostsOf(t.Name), func(b host) bool {
		return b.KeysHash() == stored && b.WithUpcastsStored().KeysHash() == read
	})
}

// predecessors returns the hosts that t must fit: those that run or ran last, and the newest declaration of each state
// and event, which a rollback may have stopped. Older ones were judged when their successors started.
func (h *History) predecessors(hosts []host, t Type) (found []host) {
	for i, b := range hosts {
		if b.RunsOn(h.Live) || i == len(hosts)-1 {
			found = append(found, b)
		}
	}
	declarations := newestFirst(hosts)
	for _, v := range t.Values() {
		if i := slices.IndexFunc(declarations, func(b host) bool { return b.Stores(v.Role, v.Name) }); i >= 0 {
			found = append(found, declarations[i])
		}
	}
	slices.SortFunc(found, func(a, b host) int { return a.Number - b.Number })
	found = slices.CompactFunc(found, func(a, b host) bool { return a.ID == b.ID })
	return slices.DeleteFunc(found, func(b host) bool { return b.Storage == structure.InMemory })
}

// newestFirst returns the first host of each set of stored keys. A later build with the same keys, such as a fix on top of
// a rollback, is not a newer declaration.
func newestFirst(hosts []host) (declarations []host) {
	seen := map[string]bool{}
	for _, b := range slices.SortedFunc(slices.Values(hosts), func(a, b host) int { return a.Number - b.Number }) {
		if hash := b.KeysHash(); !seen[hash] {
			seen[hash], declarations = true, append(declarations, b)
		}
	}
	slices.Reverse(declarations)
	return declarations
}

func isStoredAlike(a, b structure.Storage) bool {
	hasEvents := func(s structure.Storage) bool { return s == structure.EventSourced || s == structure.Pruned }
	return a == b || hasEvents(a) && hasEvents(b)
}

func (h *History) otherStorage(t, old Type) Refusal {
	id := storageID(t.Name, t.Storage)
	return Refusal{
		ID: id, Type: t.Name, IsAccepted: h.IsAccepted(id),
		Problem: fmt.Sprintf("the type was %s and is now %s", old.Storage, t.Storage), Advice: "declare a new type and copy the entities",
	}
}

func storageID(typ string, is structure.Storage) string {
	return FindingID(fmt.Sprintf("storage %q %q", typ, is))
}

// lostKeys includes the keys that a wire.Unknown would keep, because a renamed field reads as zero there too.
func (h *History) lostKeys(t, old Type, wasPruned bool) (refusals []Refusal) {
	for _, k := range old.KeysNotIn(t.Record) {
		// A snapshot with data in an unknown field is rejected, and deleted events cannot replace it.
		needsCode := k.Role == structure.State && t.Storage == structure.Pruned && wasPruned
		if !t.givesUp(k, old) {
			refusals = append(refusals, Refusal{
				ID: KeyID(t.Name, k), Type: t.Name, Lost: k, NeedsCode: needsCode, IsAccepted: !needsCode && h.StandingOf(t.Name, k) == GivenUp,
				Problem: fmt.Sprintf("%s %q: field %s is gone", k.Role, k.Name, k.Field()), Advice: AdviceFor(k),
			})
		}
	}
	return refusals
}

// misreadByUpcasts finds the renamed fields in the old structs of t's upcasts. Such a struct may declare fewer fields than
// were stored, so a missing key is refused only if the struct also has a key that no build has stored.
func (h *History) misreadByUpcasts(hosts []host, t Type) (refusals []Refusal) {
	reader := t.WithUpcastsStored()
	for _, v := range reader.Values() {
		if t.Stores(v.Role, v.Name) {
			continue
		}
		keysOnlyIn := func(r, other structure.Record) []structure.Key {
			return slices.DeleteFunc(r.KeysNotIn(other), func(k structure.Key) bool { return k.Role != v.Role || k.Name != v.Name })
		}
		hasRun := slices.ContainsFunc(hosts, func(b host) bool { // restarts and rollbacks must always work
			other := b.WithUpcastsStored()
			return other.Stores(v.Role, v.Name) && len(keysOnlyIn(reader, other))+len(keysOnlyIn(other, reader)) == 0
		})
		writers := slices.DeleteFunc(newestFirst(hosts), func(b host) bool { return !b.Stores(v.Role, v.Name) })
		if hasRun || len(writers) == 0 {
			continue
		}
		neverStored := slices.DeleteFunc(keysOnlyIn(reader, writers[0].Record), func(k structure.Key) bool {
			return slices.ContainsFunc(writers, func(b host) bool { return b.Declares(k) })
		})
		for _, k := range keysOnlyIn(writers[0].Record, reader) {
			if len(neverStored) > 0 && !t.givesUp(k, writers[0].Type) {
				refusals = append(refusals, Refusal{
					ID: KeyID(t.Name, k), Type: t.Name, Lost: k, IsAccepted: h.StandingOf(t.Name, k) == GivenUp, Advice: AdviceFor(k),
					Problem: fmt.Sprintf("the upcast of %s %q lacks the field %s, and reads the field %s, which no recorded build has stored",
						k.Role, k.Name, k.Field(), neverStored[0].Field()),
				})
			}
		}
	}
	return refusals
}

// givesUp reports whether t has removed a key of old on purpose. A bare path that old had in entity.Removed too was
// written for another state or event, because old still declares this key.
func (t Type) givesUp(k structure.Key, old Type) bool {
	return k.IsSelected(slices.DeleteFunc(slices.Clone(t.Removed), func(selector string) bool {
		return k.Role == structure.Event && !strings.HasPrefix(selector, k.Name+":") && slices.Contains(old.Removed, selector)
	}))
}

// AdviceFor says what to do about a stored key that the code lacks.
func AdviceFor(k structure.Key) string {
	return fmt.Sprintf("if it was renamed or has a new tag, keep its key with the tag cbor:%q (json with the JSON codec); to remove it, add the option entity.Removed(%q)",
		structure.KeyOf(k.Path), k.Selector())
}

func (h *History) gainedKeys(t, old Type) (refusals []Refusal) {
	for _, k := range t.KeysNotIn(old.Record) {
		if k.Role != structure.State || k.IsSelected(t.StartAtZero) {
			continue
		}
		id := FindingID("gained " + KeyID(t.Name, k))
		refusals = append(refusals, Refusal{
			ID: id, Type: t.Name, GainedIn: t.GoName(k), IsAccepted: h.IsAccepted(id),
			Problem: fmt.Sprintf("state %q: field %s is new, so it would miss the events before each entity's last snapshot", k.Name, k.Field()),
			Advice: fmt.Sprintf("give the state a new entity.StateName, so that it is rebuilt from its events; "+
				"if no stored event sets the field, add the option entity.StartsAtZero(%q)", k.Selector()),
		})
	}
	return refusals
}

// Renames judges a whole build: it returns the types and projections of its service that it has replaced with new ones.
// A name that any build has hosted is not new, so restarts and rollbacks always work. The builds that are not current
// can therefore only remove refusals.
func (h *History) Renames(b *Build) (refusals []Refusal) {
	for _, e := range h.CurrentOfEach(h.Live) {
		if old := h.builds[e.ID]; old != nil && b.Continues(old) {
			refusals = slices.Concat(refusals, h.renamedTypes(b, old), h.renamedProjections(b, old))
		}
	}
	return distinct(refusals)
}

func (h *History) renamedTypes(b, old *Build) (refusals []Refusal) {
	for _, was := range sorting.Keys(old.Types) {
		_, isJoined := b.Types[was]
		if isJoined || !old.hasEntities(was) || h.runsElsewhere(b, func(other *Build) bool { return other.Hosts(was) }) {
			continue
		}
		for _, is := range b.Added(old) {
			if b.Types[is].resembles(old.Types[was]) && len(h.hostsOf(is)) == 0 {
				refusals = append(refusals, Refusal{
					ID: typeID(was), Type: was, IsAccepted: h.IsAccepted(typeID(was)),
					Problem: fmt.Sprintf("the build has the new type %q in its place, which would start empty", is),
					Advice:  "keep the type's name; if the two are unrelated, remove the old type in another release",
				})
			}
		}
	}
	return refusals
}

func (h *History) renamedProjections(b, old *Build) (refusals []Refusal) {
	renamed := b.RenamedProjections(old)
	for _, was := range sorting.Keys(renamed) {
		hasRun := slices.ContainsFunc(h.Entries, func(e Entry) bool { return h.builds[e.ID].joinsProjection(renamed[was]) })
		if !hasRun && !h.runsElsewhere(b, func(other *Build) bool { return other.joinsProjection(was) }) {
			r := RenamedProjection(was, renamed[was])
			r.IsAccepted = h.IsAccepted(r.ID)
			refusals = append(refusals, r)
		}
	}
	return refusals
}

// RenamedProjection describes a projection whose place another one has taken.
func RenamedProjection(was, is string) Refusal {
	return Refusal{
		ID: FindingID(fmt.Sprintf("projection %q %q", was, is)), Projection: was,
		Problem: fmt.Sprintf("the build has %q in its place, which does not continue from its offsets", is),
		Advice:  "keep the name; to replace a read model, first run both projections, and remove the old one in the next release",
	}
}

// joinsProjection takes a build that may be nil.
func (b *Build) joinsProjection(name string) bool {
	return b != nil && b.Projections[name].Source != ""
}

// runsElsewhere reports whether a running build of another service than b's meets a condition.
func (h *History) runsElsewhere(b *Build, condition func(*Build) bool) bool {
	return slices.ContainsFunc(h.Entries, func(e Entry) bool {
		other := h.builds[e.ID]
		return other != nil && e.RunsOn(h.Live) && !b.Continues(other) && condition(other)
	})
}

// typeID returns the ID of the finding that a type's entities are no longer read.
func typeID(typ string) string { return FindingID(fmt.Sprintf("type %q", typ)) }

func distinct(all []Refusal) (refusals []Refusal) {
	for _, r := range all {
		if !slices.ContainsFunc(refusals, func(known Refusal) bool { return known.ID == r.ID }) {
			refusals = append(refusals, r)
		}
	}
	return refusals
}
