package statecheck

import (
	"bytes"
	"cmp"
	"errors"
	"reflect"

	"github.com/troupe-go/troupe/internal/basics/erased"
)

// Difference names a stored field in which two states differ, such as "Cart.Total". It returns "" if
// there is none, or if the codec fails. The states are pointers, and codec may be nil.
func Difference(typ erased.Type, codec *erased.Codec, a, b any) string {
	isDefault := codec == nil
	if isDefault {
		codec, _ = typ.NewCodec("state", nil) // a state that is never stored need not be encodable
	}
	if codec != nil {
		dataA, storedA, errA := roundtrip(typ, codec, a)
		dataB, storedB, errB := roundtrip(typ, codec, b)
		if errors.Join(errA, errB) != nil || bytes.Equal(dataA, dataB) {
			return ""
		}
		a, b = storedA, storedB
		if !isDefault && !Equal(typ, codec, dataA, dataA) { // a NaN equals nothing, but the default codec gives it equal bytes
			return Difference(typ, nil, a, b)
		}
	}
	return differingField(cmp.Or(typ.Type.Name(), "state"), reflect.ValueOf(a).Elem(), reflect.ValueOf(b).Elem())
}

// roundtrip returns what would be stored of a state, both encoded and decoded.
func roundtrip(typ erased.Type, codec *erased.Codec, state any) (data []byte, stored any, err error) {
	data, err = codec.Append(nil, state)
	if err != nil {
		return nil, nil, err
	}
	data, stored = codec.Fields().Compact(data), typ.New()
	_, err = codec.Decode(data, stored)
	return data, stored, err
}

func differingField(path string, a, b reflect.Value) string {
	if reflect.DeepEqual(a.Interface(), b.Interface()) {
		return ""
	}
	if a.Kind() != reflect.Struct {
		return path
	}
	for field, value := range a.Fields() {
		if !field.IsExported() {
			continue
		}
		if found := differingField(path+"."+field.Name, value, b.FieldByIndex(field.Index)); found != "" {
			return found
		}
	}
	return path
}
