package gateway

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/troupe-go/troupe/workflow"
)

// runtimeEnums has the values of Troupe's own enums. They are for the document: a request may have others.
var runtimeEnums = map[reflect.Type][]any{
	reflect.TypeFor[workflow.Status](): asStrings(workflow.Running, workflow.Waiting, workflow.Stalled,
		workflow.Succeeded, workflow.Failed, workflow.Cancelled, workflow.Terminated),
	reflect.TypeFor[workflow.StepKind](): asStrings(workflow.KindStep, workflow.KindCall, workflow.KindSleep, workflow.KindSignal,
		workflow.KindChild, workflow.KindRace, workflow.KindCompensation, workflow.KindSelect, workflow.KindDetach),
}

func asStrings[T ~string](constants ...T) (values []any) {
	for _, c := range constants {
		values = append(values, string(c))
	}
	return values
}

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
	if known := runtimeEnums[t]; known != nil {
		return known
	}
	for _, v := range listedValues(t) {
		data, err := json.Marshal(v.Addr().Interface())
		if err != nil {
			panic(fmt.Sprintf("gateway: a value of %v.Enum cannot be encoded: %v", t, err))
		}
		values = append(values, parse(data))
	}
	return values
}
