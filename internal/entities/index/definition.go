// Package index implements the indexes of package entity: their stored form, their builds and their queries.
package index

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Definition is an entity.Index of any types. An application's packages compile the types in its methods'
// signatures, so it has few methods.
type Definition struct {
	Type, Name string
	Unique     bool
	Value      erased.Type
	Codec      *erased.Codec
	// Random means that the codec may encode one value in several ways, as with encryption.
	Random bool
	// Encrypts asks the codec whether it does. It is nil if the declaration accepts keys in the clear.
	Encrypts func() (bool, error)
	// Version changes with the type's StateName and its Upcast options. It is empty without them.
	Version string
	// Of calls the application's function. It takes and returns pointers.
	Of func(state any) (keys [][]any, value any)

	secret []byte // see Hash
	suffix string // of the stored name; empty unless the keys are hashed
}

func (d *Definition) String() string { return fmt.Sprintf("index %q of %s", d.Name, d.Type) }

// computed has the rows that an entity's state gives in one index.
type computed struct {
	driver.IndexEntries
	fault    error    // why some or all keys are left out
	excluded []string // those keys in ascending order, or one of the marks below
}

// These marks stand for faults that concern no particular key.
const (
	badFunction = "function"
	badValue    = "value"
)

// entriesOf returns the rows of an entity. A nil state is that of an entity that does not exist.
func entriesOf(d *Definition, id string, state any) computed {
	e := computed{IndexEntries: driver.IndexEntries{Index: d.storedName(), Unique: d.Unique}}
	if state != nil {
		compute(d, &e, id, state)
	}
	if len(e.Keys) == 0 {
		e.Value = nil
	}
	return e
}

func compute(d *Definition, e *computed, id string, state any) {
	defer func() {
		if p := recover(); p != nil {
			e.leaveOut(fmt.Errorf("its function panicked: %v", p), badFunction)
		}
	}()
	parts, value := d.Of(state)
	keys, err := encodeKeys(d, parts)
	if err != nil {
		e.leaveOut(err, badFunction)
		return
	}
	e.setKeys(keys)
	if len(e.Keys) == 0 {
		return
	}
	e.Value, err = d.Codec.Append(valueHeader(id), value)
	if err == nil && len(e.Value) > driver.MaxIndexValue {
		err = fmt.Errorf("%w: a value of %d bytes, limit %d", engine.ErrTooLarge, len(e.Value), driver.MaxIndexValue)
	}
	switch {
	case codecwait.Is(err):
		e.fault = err
	case err != nil && d.Unique: // so that it cannot take a key unchecked
		e.leaveOut(err, keys...)
	case err != nil:
		e.leaveOut(err, badValue)
	}
}

func (e *computed) leaveOut(fault error, excluded ...string) {
	e.Keys, e.fault, e.excluded = nil, fault, excluded
}

func (e *computed) setKeys(keys []string) {
	if len(keys) > driver.MaxIndexKeys {
		e.leaveOut(fmt.Errorf("%w: %d keys, limit %d", engine.ErrTooLarge, len(keys), driver.MaxIndexKeys), keys...)
		return
	}
	for _, key := range keys {
		if len(key) <= driver.MaxIndexKey {
			e.Keys = append(e.Keys, key)
			continue
		}
		e.excluded = append(e.excluded, key)
		e.fault = fmt.Errorf("%w: a key of %d bytes, limit %d", engine.ErrTooLarge, len(key), driver.MaxIndexKey)
	}
}

// hasAll reports whether a sorted list has each of some keys.
func hasAll(sorted, keys []string) bool {
	return !slices.ContainsFunc(keys, func(key string) bool {
		_, found := slices.BinarySearch(sorted, key)
		return !found
	})
}

func encodeKeys(d *Definition, keys [][]any) ([]string, error) {
	encoded := make([]string, len(keys))
	for i, parts := range keys {
		key, err := d.encodeKey(parts...)
		switch {
		case err != nil:
			return nil, err
		case key == "":
			return nil, fmt.Errorf("key %d has no parts", i)
		}
		encoded[i] = key
	}
	sorting.Ascending(encoded)
	return slices.Compact(encoded), nil
}

// change returns what must be written to get from one entity's old entries to its new ones. With reencode, that
// includes a value that is the same.
func change(d *Definition, old, now driver.IndexEntries, reencode bool) (_ driver.IndexEntries, changed bool) {
	if old.Index == "" || !slices.Equal(old.Keys, now.Keys) {
		return now, true
	}
	now.Keys, now.ValueOnly = nil, true
	return now, len(old.Keys) > 0 && (reencode || !sameValue(d, old.Value, now.Value))
}

// matches reports whether an entity's stored entries, of all indexes, include exactly these.
func matches(d *Definition, stored []driver.IndexEntries, e driver.IndexEntries) bool {
	s := entriesIn(stored, e.Index)
	if len(s.Keys)+len(e.Keys) == 0 {
		return true
	}
	return s.Unique == e.Unique && slices.Equal(s.Keys, e.Keys) && sameValue(d, s.Value, e.Value)
}

func entriesIn(all []driver.IndexEntries, index string) (none driver.IndexEntries) {
	for _, e := range all {
		if e.Index == index {
			return e
		}
	}
	return none
}

func sameValue(d *Definition, a, b []byte) bool {
	_, a = splitValue(a)
	_, b = splitValue(b)
	return bytes.Equal(a, b) || d.Random && statecheck.Equal(d.Value, d.Codec, a, b)
}

// valueHeader starts a stored value: a length, and the ID if the entity's key does not tell it.
func valueHeader(id string) []byte {
	if !paging.Hashed(store.EntityKey(id)) {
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
func idOf(row driver.IndexRow) string {
	if id, _ := splitValue(row.Value); len(id) > 0 {
		return string(id)
	}
	if id, err := strconv.Unquote(row.Entity); err == nil && row.Entity[0] == '"' {
		return id
	}
	return row.Entity
}
