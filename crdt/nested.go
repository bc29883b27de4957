package crdt

import (
	"reflect"
	"slices"

	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// This file finds this package's values within an application's type. An ORMap must reach the counters there, so that a
// count which starts again after a removal wins against the old one.

// A stateHolder is a pointer to one of this package's types, or to a struct that embeds one.
type stateHolder interface{ heldValue() *lattice.Value }

func (b *base[T]) heldValue() *lattice.Value { return &b.v }

func isBuiltin(t reflect.Type) bool {
	isOwn := t.PkgPath() == reflect.TypeFor[Writer]().PkgPath()
	return isOwn && reflect.PointerTo(t).Implements(reflect.TypeFor[stateHolder]())
}

// isEncoded is false for the fields that no codec fills.
func isEncoded(f reflect.StructField) bool {
	return f.IsExported() || f.Anonymous && f.Type.Kind() == reflect.Struct
}

// canHoldStates reports whether a t can have one of this package's values. outer are the types that contain t.
func canHoldStates(t reflect.Type, outer ...reflect.Type) bool {
	if isBuiltin(t) {
		return true
	}
	if slices.Contains(outer, t) {
		return false
	}
	outer = append(outer, t)
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return canHoldStates(t.Elem(), outer...)
	case reflect.Struct:
		for f := range t.Fields() {
			if isEncoded(f) && canHoldStates(f.Type, outer...) {
				return true
			}
		}
	default:
	}
	return false
}

// rewriteStates replaces the state of each of this package's values within v. v must be addressable, and share no memory.
func rewriteStates(v reflect.Value, f func(lattice.State) lattice.State) {
	switch {
	case !canHoldStates(v.Type()):
	case isBuiltin(v.Type()):
		if held := v.Addr().Interface().(stateHolder).heldValue(); held.State != nil {
			held.State = f(held.State)
		}
	case v.Kind() == reflect.Pointer:
		if !v.IsNil() {
			rewriteStates(v.Elem(), f)
		}
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if isEncoded(field) {
				rewriteStates(value, f)
			}
		}
	case v.Kind() == reflect.Map:
		for _, key := range v.MapKeys() {
			entry := reflect.New(v.Type().Elem()).Elem()
			entry.Set(v.MapIndex(key))
			rewriteStates(entry, f)
			v.SetMapIndex(key, entry)
		}
	default:
		for i := range v.Len() {
			rewriteStates(v.Index(i), f)
		}
	}
}
