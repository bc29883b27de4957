package crdt

import (
	"reflect"
	"slices"

	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// This file finds this package's values within an application's type. An ORMap must reach the counters there, so that a
// count which starts again after a removal wins against the old one. Unexported fields count too, because a type may
// encode them itself.

// A stateHolder is a pointer to one of this package's types, or to a struct that embeds one.
type stateHolder interface{ heldValue() *lattice.Value }

func (b *base[T]) heldValue() *lattice.Value { return &b.v }

func isBuiltin(t reflect.Type) bool {
	isOwn := t.PkgPath() == reflect.TypeFor[Writer]().PkgPath()
	return isOwn && reflect.PointerTo(t).Implements(reflect.TypeFor[stateHolder]())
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
			if canHoldStates(f.Type, outer...) {
				return true
			}
		}
	default:
	}
	return false
}

// A rewriter replaces the state of each of this package's values within one decoded value.
type rewriter struct {
	change  func(lattice.State) lattice.State
	visited []reference // those that lead to the current part, because a type's own decoder can make a cycle
}

// A reference identifies what a pointer, a map or a slice refers to.
type reference struct {
	typ     reflect.Type
	address uintptr
}

// rewrite takes an addressable value.
func (r rewriter) rewrite(v reflect.Value) {
	if !canHoldStates(v.Type()) {
		return
	}
	if k := v.Kind(); k == reflect.Pointer || k == reflect.Map || k == reflect.Slice {
		target := reference{v.Type(), v.Pointer()}
		if v.IsNil() || slices.Contains(r.visited, target) {
			return
		}
		r.visited = append(r.visited, target)
	}
	switch {
	case isBuiltin(v.Type()):
		if held := v.Addr().Interface().(stateHolder).heldValue(); held.State != nil {
			held.State = r.change(held.State)
		}
	case v.Kind() == reflect.Pointer:
		r.rewrite(v.Elem())
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			r.rewrite(reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()) // can be set even if it is unexported
		}
	case v.Kind() == reflect.Map:
		for _, key := range v.MapKeys() {
			entry := reflect.New(v.Type().Elem()).Elem()
			entry.Set(v.MapIndex(key))
			r.rewrite(entry)
			v.SetMapIndex(key, entry)
		}
	default:
		for i := range v.Len() {
			r.rewrite(v.Index(i))
		}
	}
}
