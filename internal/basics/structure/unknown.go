package structure

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// HolderKey is the key of a holder, the one field of wire.Unknown, which has a struct's unknown
// fields as an encoded CBOR map. Only the CBOR library sees this key: [Schema.Gather] adds it before
// decoding, and [Schema.Spread] removes it after encoding. A schema does not list it as a field.
const HolderKey = "troupe.unknown"

// IsHolder reports whether f is the field of wire.Unknown.
func IsHolder(f reflect.StructField) bool { return f.Tag.Get("cbor") == HolderKey+",omitempty" }

var holdingTypes syncmap.Map // reflect.Type to the result of CanHold

// CanHold reports whether a value of type t can contain a wire.Unknown. t may be nil.
func CanHold(t reflect.Type) bool {
	can, ok := holdingTypes.Load(t)
	if !ok {
		can = t != nil && canHold(t, map[reflect.Type]bool{})
		holdingTypes.Store(t, can)
	}
	return can.(bool)
}

func canHold(t reflect.Type, seen map[reflect.Type]bool) (can bool) {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return canHold(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			can = can || IsHolder(f) || mayBeEncoded(f) && canHold(f.Type, seen)
		}
	default:
	}
	return can
}

func mayBeEncoded(f reflect.StructField) bool {
	return (f.IsExported() || f.Anonymous) && f.Tag.Get("cbor") != "-"
}

// CheckHolders returns an error if a struct embeds wire.Unknown in a way that keeps nothing.
func (s *Schema) CheckHolders() error {
	for t := range s.Root.all {
		if t.Holders > 1 {
			return fmt.Errorf("%s embeds wire.Unknown more than once: leave it in only one of the struct and those that it embeds", t.Name)
		} else if t.Holders > 0 && t.Kind == Tuple {
			return fmt.Errorf("%s has the option toarray, so it cannot embed wire.Unknown", t.Name)
		}
	}
	return nil
}

// Gather moves each struct's unknown fields into its holder, if it has one. That includes values
// that look like zero, because they may be a pointer to zero or an empty map.
func (s *Schema) Gather(data []byte) []byte {
	return s.rewrite(s.Root, data, func(t *Type, fields []item) (known []item) {
		var unknown []item
		for _, it := range fields {
			if isUnknown := it.field == nil || it.retagged; isUnknown && t.Holders > 0 {
				unknown = append(unknown, item{key: it.key, value: it.original})
			} else {
				known = append(known, it)
			}
		}
		if unknown == nil {
			return known
		}
		held := string(CBOR.join(unknown, true, 0))
		return append(known, item{key: CBOR.encodeKey(HolderKey, false), value: CBOR.encodeKey(held, false)})
	})
}

// Spread undoes Gather. A holder may have been copied from another type, so a declared field wins
// over a held one with its key. A duplicate key would make the value unreadable.
func (s *Schema) Spread(data []byte) []byte {
	return s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		at := slices.IndexFunc(fields, func(it item) bool { return string(CBOR.keyText(it.key)) == HolderKey })
		if at < 0 {
			return fields
		}
		held, _, _ := CBOR.split(CBOR.keyText(fields[at].value))
		s.resolve(t, held)
		held = slices.DeleteFunc(held, func(it item) bool { return it.key == nil || it.field != nil && !it.retagged })
		return CBOR.order(slices.Replace(fields, at, at+1, held...))
	})
}

// DropHeld empties the holders in the newly decoded value that pointer points to. It reports whether
// they had any field, and names the fields with data as [Schema.Unknown] does.
func DropHeld(pointer any) (found bool, names []string) {
	dropHeld(reflect.ValueOf(pointer), "", func(owner, held string) {
		found = true
		names = append(names, (&Schema{Codec: CBOR, Root: &Type{Kind: Struct, Name: owner}}).Unknown([]byte(held))...)
	})
	slices.Sort(names)
	return found, slices.Compact(names)
}

// dropHeld takes the name of the struct that has v as a field.
func dropHeld(v reflect.Value, owner string, dropped func(owner, held string)) {
	if !v.IsValid() || !CanHold(v.Type()) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		dropHeld(v.Elem(), owner, dropped)
	case reflect.Struct:
		for f, value := range v.Fields() {
			if IsHolder(f) && !value.IsZero() {
				dropped(owner, value.String())
				value.SetZero()
			} else if mayBeEncoded(f) {
				dropHeld(value, v.Type().Name(), dropped)
			}
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			settable := reflect.New(value.Type()).Elem()
			settable.Set(value)
			dropHeld(settable, owner, dropped)
			v.SetMapIndex(key, settable)
		}
	default:
		for i := range v.Len() {
			dropHeld(v.Index(i), owner, dropped)
		}
	}
}
