package faulty

import (
	"errors"
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/store"
)

// A missing method would silently turn a feature off in every simulation.
func TestEveryCallOfTheStoreEndsWithItsProcess(t *testing.T) {
	conn := New(1).Connect(nil)
	conn.Dead.Store(true)
	for want := range reflect.TypeFor[*store.Memory]().Methods() {
		method := reflect.ValueOf(conn.Store()).MethodByName(want.Name)
		if !method.IsValid() {
			t.Errorf("%s is missing: %v", want.Name, want.Type)
		} else if method.Type().NumIn() > 0 {
			var args []reflect.Value
			for typ := range method.Type().Ins() {
				args = append(args, reflect.Zero(typ))
			}
			results := method.Call(args)
			if err, _ := results[len(results)-1].Interface().(error); !errors.Is(err, store.ErrUnknown) {
				t.Errorf("%s: %v", want.Name, err)
			}
		}
	}
}
