package builds

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/structure"
)

// A History has the recorded builds of a cluster, and the findings that operators have accepted. It is immutable.
type History struct {
	View
	// builds has the readable records by ID, reduced to what a node judges. It may have only the current builds;
	// see [Recorder.admit].
	builds   map[string]*Build
	accepted []acceptance
	// given has the IDs that this process accepts by its settings.
	given []string
}

// FindingID returns the ID of the finding whose cause a text identifies.
func FindingID(cause string) string {
	hash := sha256.Sum256([]byte(cause))
	return fmt.Sprintf("%x", hash[:4])
}

// KeyID returns the ID under which a check, a Join and a save all report the loss of a key.
func KeyID(typ string, k structure.Key) string {
	k = k.Folded()
	return FindingID(fmt.Sprintf("key %q %q %q %q", typ, k.Role, k.Name, k.Path))
}

// A host is a recorded build that hosts some type.
type host struct {
	Entry
	Type
}

// hostsOf returns the builds that have hosted a type, in the order of their latest starts. The others only call it,
// and may declare fewer fields.
func (h *History) hostsOf(typ string) (hosts []host) {
	for _, e := range h.Entries {
		if b := h.builds[e.ID]; b != nil && b.Hosts(typ) {
			hosts = append(hosts, host{e, b.Types[typ]})
		}
	}
	return hosts
}

// SharesType reports whether a recorded build hosts one of b's types.
func (h *History) SharesType(e Entry, b *Build) bool {
	return h.builds[e.ID] != nil && b.SharesType(h.builds[e.ID])
}

// IsAccepted reports whether an operator has accepted a finding that is not about a key.
func (h *History) IsAccepted(id string) bool { return h.isAcceptedSince(id, time.Time{}) }

func (h *History) isAcceptedSince(id string, start time.Time) bool {
	return slices.Contains(h.given, id) || slices.ContainsFunc(h.accepted, func(a acceptance) bool { return a.ID == id && !a.LastStart.Before(start) })
}

// A Standing says whether the data under a stored key may be lost.
type Standing int

// The standings of a key.
const (
	// Unrecorded means that no recorded build declares it, so it was dropped before the records began.
	Unrecorded Standing = iota
	Protected
	// GivenUp means that a build has named it in entity.Removed, or that an operator has accepted its loss.
	GivenUp
)

// StandingOf judges a key that some build lacks. A key that was given up is protected again once a build that declares
// it starts, because that build may store new data under it.
func (h *History) StandingOf(typ string, k structure.Key) (s Standing) {
	var declared time.Time
	for _, b := range h.hostsOf(typ) {
		if b.Declares(k) {
			s, declared = Protected, b.Started
		} else if s == Protected && k.IsSelected(b.Removed) {
			s = GivenUp
		}
	}
	if h.isAcceptedSince(KeyID(typ, k), declared) {
		return GivenUp
	}
	return s
}

// fieldOf returns the recorded key and the type of a value's field, from the build that was started last among those that have it.
func (h *History) fieldOf(typ string, v structure.SkippedValue) (structure.Key, structure.FieldType) {
	for _, b := range slices.Backward(h.hostsOf(typ)) {
		if field, ok := b.TypeOf(v); ok {
			return b.RecordedKey(v), field
		}
	}
	return v.Key, structure.FieldType{}
}

// protectedAmong returns the protected ones of the keys whose data t has skipped.
func (h *History) protectedAmong(t Type, skipped []structure.Key) []structure.Key {
	var keys []structure.Key
	for _, k := range skipped {
		if k.Path == structure.AnyPath {
			keys = append(keys, h.lackedBy(t, k)...)
		} else {
			keys = append(keys, k)
		}
	}
	return slices.DeleteFunc(keys, func(k structure.Key) bool { return k.IsSelected(t.Removed) || h.StandingOf(t.Name, k) != Protected })
}

// lackedBy returns the recorded keys of one state or event that t lacks.
func (h *History) lackedBy(t Type, value structure.Key) (keys []structure.Key) {
	for _, b := range h.hostsOf(t.Name) {
		for _, k := range b.KeysNotIn(t.Record) {
			if k.Role == value.Role && k.Name == value.Name && !slices.Contains(keys, k) {
				keys = append(keys, k)
			}
		}
	}
	return keys
}
