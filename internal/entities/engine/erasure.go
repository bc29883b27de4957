package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/store"
)

// This file keeps code that lacks a stored field, as after a rollback, from erasing that field's data.

// A Guard knows which stored keys other builds of the application need.
type Guard interface {
	// CheckErasure returns an error unless the data under all the keys may be lost. It may read the store.
	CheckErasure(ctx context.Context, id string, keys []structure.Key) error
}

// skippedData lists the stored fields with data that an entity's state in memory lacks. It has a position instead of
// being a part of one, so that it needs no undo, and costs other entities no memory.
type skippedData struct {
	keys        []structure.Key
	seq, origin int64
}

// remaining returns the keys whose data is still stored. A deletion erases all, and so does the save of a state without events.
func (s *skippedData) remaining(m *model, at position) []structure.Key {
	if s == nil || s.origin != at.origin || m.Apply == nil && s.seq != at.seq {
		return nil
	}
	return s.keys
}

func skippedBy(e *Entity) []structure.Key {
	if e.weight == nil {
		return nil
	}
	return e.weight.skipped.remaining(e.gate.model, e.image.position)
}

// noteSkipped adds keys whose data the entity's current state lacks.
func noteSkipped(e *Entity, keys []structure.Key) {
	if len(keys) > 0 && e.gate.model.Guard != nil {
		all := withKeys(skippedBy(e), keys)
		weightOf(e).skipped = &skippedData{all, e.image.seq, e.image.origin}
	}
}

func withKeys(all, added []structure.Key) []structure.Key {
	for _, k := range added {
		if !slices.Contains(all, k) {
			all = append(all, k)
		}
	}
	return all
}

// checkErasure returns an error if the command must not store its state.
func checkErasure(tx *Tx) error {
	if tx.model.Guard == nil {
		return nil
	}
	keys := skippedBy(tx.entity)
	if len(keys) == 0 {
		return nil
	}
	a := tx.entity.gate.actor
	return tx.model.Guard.CheckErasure(a, a.Name(), keys)
}

// decodeEmitted decodes a new event. Even that can have unknown fields, which a wire.Unknown has kept from an argument.
func decodeEmitted(m *model, f Encoding, data []byte) (event any, skipped []structure.Key, err error) {
	event, dropped, err := f.Decode(data)
	if len(dropped) > 0 && err == nil {
		skipped, _, err = m.skippedKeys(structure.Event, store.Record{Name: f.Name, Data: data}, f.Fields(), dropped)
	}
	return event, skipped, err
}

// skippedKeys takes the fields that a record's decoding has dropped, as Type.key. It returns their keys and those names,
// both without the removed fields.
func (m *model) skippedKeys(role structure.Role, r store.Record, s *structure.Schema, dropped []string) (keys []structure.Key, names []string, _ error) {
	if len(dropped) == 0 {
		return nil, nil, nil
	}
	paths, err := s.Skipped(r.Data, m.Apply != nil) // see withoutHeldFields
	for _, path := range paths {
		if k := (structure.Key{Role: role, Name: r.Name, Path: path}); !k.IsSelected(m.Removed) {
			keys = withKeys(keys, []structure.Key{k})
		}
	}
	if len(m.Removed) == 0 {
		return keys, dropped, err
	}
	return keys, slices.DeleteFunc(dropped, func(name string) bool {
		return !slices.ContainsFunc(keys, func(k structure.Key) bool { return isNameOf(k, name) })
	}), err
}

// isNameOf reports whether a field's name, as Type.key, has the last key of k's path.
func isNameOf(k structure.Key, name string) bool {
	return strings.HasSuffix(name, "."+structure.KeyOf(k.Path))
}
