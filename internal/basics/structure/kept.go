package structure

import (
	"reflect"
	"slices"
	"sync"
)

// KeptFinder returns a function that reports whether a value of the schema's Go type t has a field
// that a wire.Unknown has kept. It returns nil if no such value can have one. The schema's codec
// must be CBOR. The function follows only the encoded fields, because the others may form a cycle.
func (s *Schema) KeptFinder(t reflect.Type) func(reflect.Value) bool { return keptFinder(s.Root, t) }

type predicate = func(reflect.Value) bool

func keptFinder(t *Type, goType reflect.Type) predicate {
	switch {
	case !CanHold(goType):
		return nil
	case t.Outer != nil: // each level of a recursive type is built when a value first has it
		outer := sync.OnceValue(func() predicate { return keptFinder(t.Outer, goType) })
		return func(v reflect.Value) bool { return outer() != nil && outer()(v) }
	case t.Kind == Leaf:
		return nil
	case t.Kind == Struct || t.Kind == Tuple:
		return keptInFields(t, goType)
	}
	keeps := keptFinder(t.Elem, goType.Elem())
	switch {
	case keeps == nil:
		return nil
	case t.Kind == List:
		return func(v reflect.Value) bool { return anyInList(v, keeps) }
	case t.Kind == Map:
		return func(v reflect.Value) bool { return anyInMap(v, keeps) }
	}
	return func(v reflect.Value) bool { return !v.IsNil() && keeps(v.Elem()) }
}

func keptInFields(t *Type, goType reflect.Type) predicate {
	var all []predicate
	holder := Field{Name: "UnknownFields", Key: HolderKey}
	for _, f := range append([]Field{holder}, t.Fields...) {
		goField, found := finderBuilder{codec: CBOR}.goField(f, goType)
		if !found {
			continue
		}
		keeps := func(v reflect.Value) bool { return !v.IsZero() }
		if !IsHolder(goField) {
			keeps = keptFinder(f.Type, goField.Type)
		}
		if keeps != nil {
			all = append(all, func(v reflect.Value) bool {
				field, err := v.FieldByIndexErr(goField.Index) // fails if an embedded pointer is nil
				return err == nil && keeps(field)
			})
		}
	}
	return func(v reflect.Value) bool {
		return slices.ContainsFunc(all, func(keeps predicate) bool { return keeps(v) })
	}
}

func anyInList(list reflect.Value, matches predicate) bool {
	for i := range list.Len() {
		if matches(list.Index(i)) {
			return true
		}
	}
	return false
}

func anyInMap(m reflect.Value, matches predicate) bool {
	if m.Len() == 0 {
		return false
	}
	value := reflect.New(m.Type().Elem()).Elem()
	for entry := m.MapRange(); entry.Next(); {
		value.SetIterValue(entry)
		if matches(value) {
			return true
		}
	}
	return false
}
