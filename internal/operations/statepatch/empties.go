package statepatch

import (
	"errors"
	"reflect"
)

// JSON does not show an empty list or map that has omitempty, but a state stores it, and code may rely on a map that is not
// nil. It holds no data, so it is kept wherever its place in the edited state can be found. It prevents an edit only if
// that search would take too long.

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

// maxExtraOrigins bounds the work on a list beyond one comparison for each element. That work grows with the square of the
// list's length, and the entity handles no call meanwhile.
const maxExtraOrigins = 20_000

var errTooManyOrigins = errors.New("edit the elements in one repair, and add or remove elements in another")

// keepEmpties is keep for a value that JSON has expressed except for its empty lists and maps. It refuses only with
// errTooManyOrigins.
func (v versions) keepEmpties(path string) error {
	isList := v.edited.Kind() == reflect.Array || v.edited.Kind() == reflect.Slice && !v.edited.IsNil()
	if isList {
		return v.keepEmptiesOfElements(path)
	}
	err := v.keepParts(path)
	if errors.Is(err, errTooManyOrigins) {
		return err
	}
	return nil // the other refusals protect data, and empty values hold none
}

func (v versions) keepEmptiesOfElements(path string) error {
	if remaining, ok := v.remainingElements(); ok {
		v.edited.Set(remaining)
		return nil
	}
	all, extra := v.origins(), 0
	for _, origins := range all {
		extra += max(len(origins)-1, 0)
	}
	if extra > maxExtraOrigins {
		return refusal("too many elements of %.200s may have moved: %w", path, errTooManyOrigins)
	}
	for to, origins := range all {
		for _, from := range origins {
			err := versions{v.edited.Index(to), v.seen.Index(from), v.stored.Index(from)}.keep(path)
			if errors.Is(err, errTooManyOrigins) {
				return err
			}
		}
	}
	return nil
}

// origins returns, for each element of the edited list, the positions that it may have had. An unchanged element has
// one. The changed ones are assumed to keep their order, which leaves several positions if elements were also added or
// removed. Such an element gets the empty values of all of them, because a map that is nil by mistake makes code panic.
func (v versions) origins() [][]int {
	origins, taken := make([][]int, v.edited.Len()), make([]bool, v.seen.Len())
	for i := range min(len(origins), len(taken)) {
		if same(v.edited.Index(i), v.seen.Index(i)) {
			origins[i], taken[i] = []int{i}, true
		}
	}
	text := func(element reflect.Value) string {
		data, _ := Marshal(element.Interface()) // after an error, the elements are paired in their order
		return string(data)
	}
	byText := map[string][]int{}
	for from := range taken {
		key := text(v.seen.Index(from))
		if !taken[from] {
			byText[key] = append(byText[key], from)
		}
	}
	var changed, rest []int
	for to := range origins {
		if origins[to] != nil {
			continue
		}
		key := text(v.edited.Index(to))
		if moved := byText[key]; len(moved) > 0 {
			origins[to], taken[moved[0]], byText[key] = moved[:1], true, moved[1:]
		} else {
			changed = append(changed, to)
		}
	}
	for from := range taken {
		if !taken[from] {
			rest = append(rest, from)
		}
	}
	added, removed := max(len(changed)-len(rest), 0), max(len(rest)-len(changed), 0)
	for i, to := range changed {
		origins[to] = rest[max(i-added, 0):min(i+removed+1, len(rest))]
	}
	return origins
}
