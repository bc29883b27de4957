package wire

import (
	"reflect"
	"slices"
	"time"
	"unsafe"
)

// This file decides which fields a plan leaves out. It follows the library, except that a plan with rules.exact keeps the fields that
// structure.Restore would add.

// An omission has the tag options of a field that can be left out.
type omission struct {
	ifEmpty, ifZero bool // omitempty and omitzero
	exact           bool // see rules.exact
	typ             reflect.Type
	zeroer          *collection  // has the variables on which the type's own IsZero is called; nil without that method
	alone           reflect.Type // a struct with only this field, if the library must decide whether it is empty
}

type zeroer interface{ IsZero() bool }

// A verdict says what happens to a field.
type verdict uint8

const (
	written verdict = iota
	omitted
	undecided // the library must encode the whole value
)

// omissionOf returns nil for a field that is always written.
func omissionOf(t reflect.Type, p *plan, options []string, exact bool) *omission {
	o := &omission{ifEmpty: slices.Contains(options, "omitempty"), ifZero: slices.Contains(options, "omitzero"), exact: exact, typ: t}
	if !o.ifEmpty && !o.ifZero {
		return nil
	}
	if t.Implements(reflect.TypeFor[zeroer]()) || reflect.PointerTo(t).Implements(reflect.TypeFor[zeroer]()) {
		o.zeroer = &collection{typ: t}
	}
	if o.ifEmpty && p.kind == planOwnForm {
		o.alone = reflect.StructOf([]reflect.StructField{{Name: "F", Type: t, Tag: `cbor:",omitempty"`}})
	}
	return o
}

// decide returns the verdict on the field's value at v.
func (f *planField) decide(v unsafe.Pointer) verdict {
	switch o := f.omission; {
	case o.ifEmpty && f.isEmpty(v):
		if o.exact && f.plan.hasEmpties(v) {
			return written
		}
		return omitted
	case !o.ifZero:
		return written
	case f.plan.kind == planTime:
		return omittedIf((*time.Time)(v).IsZero())
	case f.plan.keepsZero: // a pointer to the zero time is among the empties
		return omittedIf(*(*unsafe.Pointer)(v) == nil)
	case o.zeroer == nil:
		return omittedIf(valueAt(o.typ, v).IsZero())
	}
	return f.decideByMethod(valueAt(f.omission.typ, v))
}

func omittedIf(isZero bool) verdict {
	if isZero {
		return omitted
	}
	return written
}

// decideByMethod calls the IsZero of the field's type. It passes a copy, because v may be on the stack, and the method may keep its receiver.
func (f *planField) decideByMethod(v reflect.Value) (result verdict) {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		return omitted
	}
	s := f.omission.zeroer.variables()
	defer f.omission.zeroer.release(s)
	result = undecided // after a panic, which the library then reports
	defer func() { _ = recover() }()
	receiver := s.whole.Value
	receiver.Set(v)
	if v.Kind() != reflect.Pointer {
		receiver = receiver.Addr()
	}
	isZero := receiver.Interface().(zeroer).IsZero()
	if isZero && f.omission.exact && !v.IsZero() && f.plan.canHaveEmpties() {
		return undecided // structure.Restore adds the empties of an omitted value, without the rest of it
	}
	return omittedIf(isZero)
}

// valueAt returns the t at v, which the caller must not keep. It hides v from the compiler's escape analysis, which would otherwise
// move every message to the heap. The stack cannot move while the address is a number, because no function is called meanwhile.
func valueAt(t reflect.Type, v unsafe.Pointer) reflect.Value {
	address := uintptr(v)
	return reflect.NewAt(t, *(*unsafe.Pointer)(unsafe.Pointer(&address))).Elem()
}

// isEmpty reports whether the library's omitempty leaves out the field's value at v.
func (f *planField) isEmpty(v unsafe.Pointer) bool {
	switch p := f.plan; p.kind {
	case planFloat:
		return loadFloat(v, p.size) == 0
	case planString, planHolder:
		return *(*string)(v) == ""
	case planBytes, planSlice:
		return (*sliceHeader)(v).len == 0
	case planMap, planTextMap:
		return p.mapLen(*(*unsafe.Pointer)(v)) == 0
	case planTime:
		return false
	case planByteArray, planArray:
		return f.omission.typ.Len() == 0
	case planOwnForm:
		return len(appendOwnForm(nil, f.omission.alone, uintptr(v))) == 1 // a map without entries
	case planStruct:
		for i := range p.fields {
			if inner := &p.fields[i]; inner.omission == nil || !inner.omission.ifEmpty || !inner.isEmpty(unsafe.Add(v, inner.offset)) {
				return false
			}
		}
		return true
	default:
		return loadUint(v, p.size) == 0
	}
}

// hasEmpties reports whether an empty value at v is, or contains, a list or map that is not nil.
func (p *plan) hasEmpties(v unsafe.Pointer) bool {
	for i := range p.fields {
		if f := &p.fields[i]; f.plan.hasEmpties(unsafe.Add(v, f.offset)) {
			return true
		}
	}
	return p.kind >= planBytes && *(*unsafe.Pointer)(v) != nil
}

// canHaveEmpties reports whether structure.Restore adds something to any value of the plan's type.
func (p *plan) canHaveEmpties() bool {
	for i := range p.fields {
		f := &p.fields[i]
		isCollection := f.plan.kind >= planBytes && f.plan.kind != planPointer
		if isCollection && f.omission != nil && f.omission.ifEmpty || f.plan.canHaveEmpties() {
			return true
		}
	}
	return p.keepsZero || p.collection != nil && p.elem != nil && p.elem.canHaveEmpties()
}
