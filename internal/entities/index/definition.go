// Package index implements the indexes of package entity: their stored form, their builds and their queries.
package index

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/store"
)

// A Definition is an entity.Index of any types.
type Definition struct {
	Type, Name string
	Unique     bool
	Value      erased.Type
	Codec      *erased.Codec
	// Random means that the codec may encode one value in several ways, as with encryption.
	Random bool
	// Of calls the application's function. It takes and returns pointers.
	Of func(state any) (keys [][]any, value any)
}

func (d *Definition) String() string { return fmt.Sprintf("index %q of %s", d.Name, d.Type) }

// entries returns the rows of an entity. A nil state is that of an entity that does not exist.
func (d *Definition) entries(id string, state any) (e store.IndexEntries, err error) {
	e = store.IndexEntries{Index: d.Name, Unique: d.Unique}
	if state == nil {
		return e, nil
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("its function panicked: %v", p)
		}
		if err != nil {
			err = fmt.Errorf("%v: %w", d, err)
		}
	}()
	keys, value := d.Of(state)
	e.Keys, err = encodeKeys(keys)
	if err != nil || len(keys) == 0 {
		return e, err
	}
	e.Value, err = d.Codec.Append(valueHeader(id), value)
	if err == nil && len(e.Value) > store.MaxIndexValue {
		err = fmt.Errorf("%w: a value of %d bytes, limit %d", engine.ErrTooLarge, len(e.Value), store.MaxIndexValue)
	}
	return e, err
}

func encodeKeys(keys [][]any) ([]string, error) {
	encoded := make([]string, len(keys))
	for i, parts := range keys {
		key, err := encodeKey(parts...)
		switch {
		case err != nil:
			return nil, err
		case key == "":
			return nil, fmt.Errorf("key %d has no parts", i)
		case len(key) > store.MaxIndexKey:
			return nil, fmt.Errorf("%w: a key of %d bytes, limit %d", engine.ErrTooLarge, len(key), store.MaxIndexKey)
		}
		encoded[i] = key
	}
	slices.Sort(encoded)
	encoded = slices.Compact(encoded)
	if len(encoded) > store.MaxIndexKeys {
		return nil, fmt.Errorf("%w: %d keys, limit %d", engine.ErrTooLarge, len(encoded), store.MaxIndexKeys)
	}
	return encoded, nil
}

// change returns what must be written to get from one entity's old entries to its new ones.
func (d *Definition) change(old, now store.IndexEntries) (_ store.IndexEntries, changed bool) {
	if !slices.Equal(old.Keys, now.Keys) {
		return now, true
	}
	now.Keys, now.ValueOnly = nil, true
	return now, !d.sameValue(old.Value, now.Value)
}

func (d *Definition) sameValue(a, b []byte) bool {
	_, a = splitValue(a)
	_, b = splitValue(b)
	return bytes.Equal(a, b) || d.Random && statecheck.Equal(d.Value, d.Codec, a, b)
}

// valueHeader starts a stored value: a length, and the ID if the entity's key does not tell it.
func valueHeader(id string) []byte {
	if !store.Hashed(store.EntityKey(id)) {
		id = ""
	}
	return append(binary.AppendUvarint(make([]byte, 0, 64), uint64(len(id))), id...)
}

// splitValue returns nothing if the header is damaged.
func splitValue(stored []byte) (id, value []byte) {
	size, n := binary.Uvarint(stored)
	if n <= 0 || size > uint64(len(stored)-n) {
		return nil, nil
	}
	return stored[n:][:size], stored[n:][size:]
}

// idOf returns the ID of a row's entity.
func idOf(row store.IndexRow) string {
	if id, _ := splitValue(row.Value); len(id) > 0 {
		return string(id)
	}
	if id, err := strconv.Unquote(row.Entity); err == nil && row.Entity[0] == '"' {
		return id
	}
	return row.Entity
}
