package wire

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// Troupe refuses a recursive type or an interface for CBOR, but not for an application's codec, which may pass the value on
// to CBOR. The library's encoder follows a cycle until the stack overflows, and no program can recover from that.

// maxSteps ends the walk of a cyclic value. A pointer or an embedded struct is a step but no level of CBOR, so this is well
// above what a value of cborDepth levels takes.
const maxSteps = 16 * cborDepth

var errTooDeep = fmt.Errorf("the value is cyclic, or is nested over %d levels deep", cborDepth)

// A nestingChecker finds the values that a codec would follow without end.
type nestingChecker struct {
	rules     rules
	unbounded syncmap.Map // reflect.Type to bool
}

// isUnbounded reports whether the type t, which may be nil, sets no limit to the nesting of its values.
func (n *nestingChecker) isUnbounded(t reflect.Type) bool {
	if t == nil {
		return false
	}
	cached, ok := n.unbounded.Load(t)
	if !ok {
		cached = n.leadsToRecursion(t, nil)
		n.unbounded.Store(t, cached)
	}
	return cached.(bool)
}

func (n *nestingChecker) leadsToRecursion(t reflect.Type, outer []reflect.Type) bool {
	if t.Kind() == reflect.Interface || slices.Contains(outer, t) {
		return true
	}
	if n.rules.ownFormOf(t) != nil { // the codec does not look inside it
		return false
	}
	outer = append(outer, t)
	switch t.Kind() {
	case reflect.Map:
		return n.leadsToRecursion(t.Key(), outer) || n.leadsToRecursion(t.Elem(), outer)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return n.leadsToRecursion(t.Elem(), outer)
	case reflect.Struct:
		for f := range t.Fields() {
			if n.isEncoded(f) && n.leadsToRecursion(f.Type, outer) {
				return true
			}
		}
	default:
	}
	return false
}

func (n *nestingChecker) isEncoded(f reflect.StructField) bool {
	return (f.IsExported() || f.Anonymous) && n.rules.tagText(f) != "-"
}

// exceeds reports whether a path through the encoded parts of v has more than some steps.
func (n *nestingChecker) exceeds(v reflect.Value, steps int) bool {
	if !v.IsValid() || !n.isUnbounded(v.Type()) {
		return false
	}
	if steps == 0 {
		return true
	}
	found := false
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		found = n.exceeds(v.Elem(), steps-1)
	case reflect.Struct:
		for i := 0; i < v.NumField() && !found; i++ {
			found = n.isEncoded(v.Type().Field(i)) && n.exceeds(v.Field(i), steps-1)
		}
	case reflect.Map:
		for it := v.MapRange(); !found && it.Next(); {
			found = n.exceeds(it.Key(), steps-1) || n.exceeds(it.Value(), steps-1)
		}
	default:
		for i := 0; i < v.Len() && !found; i++ {
			found = n.exceeds(v.Index(i), steps-1)
		}
	}
	return found
}
