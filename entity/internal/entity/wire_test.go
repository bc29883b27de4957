package entity

import (
	"reflect"
	"testing"
)

// A field that isPlain overlooks would be lost between nodes.
func TestEachFieldOfAMessageReachesAnotherNode(t *testing.T) {
	for field := range reflect.TypeFor[Message]().Fields() {
		if !field.IsExported() {
			continue
		}
		want := Message{Method: "m", Arg: []byte{1}}
		switch value := reflect.ValueOf(&want).Elem().FieldByIndex(field.Index); value.Kind() {
		case reflect.Bool:
			value.SetBool(true)
		case reflect.String:
			value.SetString("text")
		case reflect.Slice:
			value.Set(reflect.MakeSlice(field.Type, 2, 2))
		default:
			value.Set(reflect.ValueOf(7).Convert(field.Type))
		}
		if got, err := LinkProtocol.Roundtrip(want); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("with %s: got %+v, %v; want %+v", field.Name, got, err, want)
		}
	}
}

func FuzzPlainCall(f *testing.F) {
	f.Add(plainCalls{}.AppendShort(nil, Message{Method: "add", Arg: []byte{1}, Nonce: 9}))
	f.Fuzz(func(t *testing.T, data []byte) {
		m, ok := plainCalls{}.DecodeShort(data)
		if again := (plainCalls{}).AppendShort(nil, m); ok && len(m.Arg) > 0 && string(again) != string(data) {
			t.Errorf("%x became %x", data, again)
		}
	})
}
