package gateway

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// listedValues returns the values that a type lists with a method Enum() []T, or nil.
func listedValues(t reflect.Type) (values []reflect.Value) {
	method := reflect.New(t).MethodByName("Enum")
	if !method.IsValid() || t.Kind() == reflect.Struct && formOf(t) == structForm {
		return nil
	}
	if f := method.Type(); f.NumIn() != 0 || f.NumOut() != 1 || f.Out(0) != reflect.SliceOf(t) {
		return nil
	}
	for _, v := range method.Call(nil)[0].Seq2() {
		values = append(values, v)
	}
	return values
}

// enumOf returns the values of an enum as package json decodes them, or nil for any other type.
func enumOf(t reflect.Type) (values []any) {
	for _, v := range listedValues(t) {
		data, err := json.Marshal(v.Addr().Interface())
		if err != nil {
			panic(fmt.Sprintf("gateway: a value of %v.Enum cannot be encoded: %v", t, err))
		}
		values = append(values, parse(data))
	}
	return values
}
