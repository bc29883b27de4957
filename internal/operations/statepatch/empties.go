package statepatch

import "reflect"

// JSON does not show an empty list or map that has omitempty, but a state stores it, and code may rely on a map that is not
// nil. It holds no data, so it never prevents an edit, and is kept wherever its place in the edited state can be found.

// sameExceptEmpties reports whether two values differ at most in whether their empty lists and maps are nil.
func sameExceptEmpties(seen, stored reflect.Value) bool {
	kind := stored.Kind()
	switch {
	case !seen.IsValid(): // a map lacks the key
		return false
	case !stored.CanInterface() && kind != reflect.Struct: // an unexported field
		return seen.IsZero() && stored.IsZero()
	case stored.CanInterface() && same(seen, stored):
		return true
	case kind == reflect.Pointer:
		return !stored.IsNil() && sameExceptEmpties(seen.Elem(), stored.Elem())
	case kind == reflect.Struct:
		for f, field := range stored.Fields() {
			if !sameExceptEmpties(seen.FieldByIndex(f.Index), field) {
				return false
			}
		}
		return true
	case kind != reflect.Map && kind != reflect.Slice && kind != reflect.Array || seen.Len() != stored.Len():
		return false
	}
	part := func(v, key reflect.Value) reflect.Value { return v.Index(int(key.Int())) }
	if kind == reflect.Map {
		part = reflect.Value.MapIndex
	}
	for key, value := range stored.Seq2() {
		if !sameExceptEmpties(part(seen, key), value) {
			return false
		}
	}
	return true
}

// keepEmpties is keep for a value that JSON has expressed except for its empty lists and maps.
func (v versions) keepEmpties() {
	if kind := v.edited.Kind(); kind != reflect.Slice && kind != reflect.Array {
		_ = v.keepParts("") // its refusals protect data
		return
	}
	if remaining, ok := v.remainingElements(); ok {
		v.edited.Set(remaining)
		return
	}
	for to, from := range v.pairElements() {
		_ = versions{v.edited.Index(to), v.seen.Index(from), v.stored.Index(from)}.keep("")
	}
}

// pairElements maps the positions of edited elements to those that they had. It pairs the elements that are unchanged in
// their place, then the unchanged ones that have moved, and then the others in their order.
func (v versions) pairElements() map[int]int {
	pairs, paired := map[int]int{}, map[int]bool{}
	text := func(element reflect.Value) string {
		data, _ := Marshal(element.Interface()) // after an error, the elements are paired in their order
		return string(data)
	}
	for _, keyOf := range []func(list reflect.Value, i int) [2]any{
		func(list reflect.Value, i int) [2]any { return [2]any{i, text(list.Index(i))} },
		func(list reflect.Value, i int) [2]any { return [2]any{text(list.Index(i))} },
		func(reflect.Value, int) [2]any { return [2]any{} },
	} {
		candidates := map[[2]any][]int{}
		for from := range v.seen.Len() {
			if key := keyOf(v.seen, from); !paired[from] {
				candidates[key] = append(candidates[key], from)
			}
		}
		for to := range v.edited.Len() {
			key := keyOf(v.edited, to)
			if _, done := pairs[to]; !done && len(candidates[key]) > 0 {
				from := candidates[key][0]
				pairs[to], paired[from], candidates[key] = from, true, candidates[key][1:]
			}
		}
	}
	return pairs
}
