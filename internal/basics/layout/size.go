package layout

import (
	"reflect"
	"unsafe"
)

// maxDepth is more than the nesting that the codecs accept. It ends the walk of a cyclic value.
const maxDepth = 128

// A Sizer estimates the memory that the exported fields of one type's values refer to.
type Sizer struct {
	fixed   int
	lengths []length  // strings, and slices of elements that refer to nothing
	lists   []uintptr // the offsets of the lengths of slices that need a walk unless they are empty
	deep    bool      // other references exist, so the value must be walked
	fields  []int     // of a struct: those that codecs encode
}

type length struct {
	offset uintptr // of the length word
	each   int
}

var sizers Cache[Sizer]

// SizerOf returns the Sizer for values of type t.
func SizerOf(t reflect.Type) *Sizer { return sizers.Get(t, newSizer) }

func newSizer(t reflect.Type) Sizer {
	s := Sizer{fixed: int(t.Size())}
	s.add(t, 0)
	if t.Kind() == reflect.Struct {
		s.fields = encodedFields(t)
	}
	return s
}

func encodedFields(t reflect.Type) (fields []int) {
	for f := range t.Fields() {
		tag, ok := f.Tag.Lookup("cbor")
		if !ok {
			tag = f.Tag.Get("json")
		}
		if (f.IsExported() || f.Anonymous) && tag != "-" {
			fields = append(fields, f.Index[0])
		}
	}
	return fields
}

// flat reports whether the encoded fields of t refer to no other memory.
func flat(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.String, reflect.Slice, reflect.Map, reflect.Pointer, reflect.Interface:
		return false
	case reflect.Array:
		return flat(t.Elem())
	case reflect.Struct:
		for _, i := range encodedFields(t) {
			if !flat(t.Field(i).Type) {
				return false
			}
		}
	default:
	}
	return true
}

func (s *Sizer) add(t reflect.Type, offset uintptr) {
	const word = unsafe.Sizeof(uintptr(0))
	switch k := t.Kind(); {
	case k == reflect.String:
		s.lengths = append(s.lengths, length{offset + word, 1})
	case k == reflect.Slice && flat(t.Elem()):
		s.lengths = append(s.lengths, length{offset + word, int(t.Elem().Size())})
	case k == reflect.Slice:
		s.lists = append(s.lists, offset+word)
	case k == reflect.Struct:
		for _, i := range encodedFields(t) {
			s.add(t.Field(i).Type, offset+t.Field(i).Offset)
		}
	case !flat(t):
		s.deep = true
	}
}

// Constant returns the size of every value of the type, if they all have the same.
func (s *Sizer) Constant() (size int, ok bool) {
	return s.fixed, !s.deep && len(s.lengths)+len(s.lists) == 0
}

// Size estimates the bytes of v, whose type s must describe. It may stop counting at limit.
func Size[T any](s *Sizer, v T, limit int) int {
	size := s.fixed
	if s.deep {
		return size + referencedBy(v, limit)
	}
	data := Data(v)
	for _, offset := range s.lists {
		if *(*int)(unsafe.Add(data, offset)) > 0 {
			return size + referencedBy(v, limit)
		}
	}
	for _, l := range s.lengths {
		size += *(*int)(unsafe.Add(data, l.offset)) * l.each
	}
	return size
}

// referencedBy is a function of its own so that the argument of Size stays off the heap.
//
//go:noinline
func referencedBy[T any](v T, limit int) int { return referenced(reflect.ValueOf(v), limit, maxDepth) }

// referenced returns the bytes that v refers to, or a number of at least limit.
func referenced(v reflect.Value, limit, depth int) (size int) {
	if depth--; depth < 0 {
		return max(limit, 0)
	}
	switch v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			size = int(v.Elem().Type().Size()) + referenced(v.Elem(), limit, depth)
		}
	case reflect.Struct:
		for _, i := range SizerOf(v.Type()).fields {
			if size < limit {
				size += referenced(v.Field(i), limit-size, depth)
			}
		}
	case reflect.Slice, reflect.Array:
		each, constant := SizerOf(v.Type().Elem()).Constant()
		if v.Kind() == reflect.Slice {
			size = v.Len() * each
		}
		for i := 0; !constant && i < v.Len() && size < limit; i++ {
			size += referenced(v.Index(i), limit-size, depth)
		}
	case reflect.Map:
		size = v.Len() * int(v.Type().Key().Size()+v.Type().Elem().Size())
		if v.Type() == reflect.TypeFor[map[string]string]() && v.CanInterface() {
			return size + textLength(v.Interface().(map[string]string))
		}
		for it := v.MapRange(); size < limit && it.Next(); {
			size += referenced(it.Key(), limit-size, depth) + referenced(it.Value(), limit-size, depth)
		}
	default:
	}
	return size
}

// textLength avoids the allocations that reflection makes for each entry.
func textLength(m map[string]string) (n int) {
	for key, value := range m {
		n += len(key) + len(value)
	}
	return n
}
