package entity

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/actor"
)

// A field that IsPlain overlooks would be lost between nodes.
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

func TestADraftHasTheEncodingOfTheProtocol(t *testing.T) {
	for name, test := range map[string]struct {
		method     string
		change     func(*Message)
		isComplete bool
	}{
		"plain":            {"add", func(*Message) {}, true},
		"longest name":     {strings.Repeat("m", 255), func(*Message) {}, true},
		"name too long":    {strings.Repeat("m", 256), func(*Message) {}, false},
		"with a key":       {"add", func(m *Message) { m.Key = "k" }, false},
		"another method":   {"add", func(m *Message) { m.Method = "sub" }, false},
		"another argument": {"add", func(m *Message) { m.Arg = []byte{3, 4} }, false},
		"shorter argument": {"add", func(m *Message) { m.Arg = m.Arg[:1] }, false},
	} {
		payload := append(BeginPlain(nil, test.method), 1, 2)
		m := Message{Method: test.method, Arg: payload[PlainOffset(test.method):], Nonce: 9}
		test.change(&m)
		want, _, err := LinkProtocol.Append(nil, m)
		isComplete := CompletePlain(payload, &m)
		if err != nil || isComplete != test.isComplete || isComplete && !bytes.Equal(payload, want) {
			t.Errorf("%s: got %x, %t, %v; want %x, %t", name, payload, isComplete, err, want, test.isComplete)
		}
	}
}

func FuzzPlainCall(f *testing.F) {
	f.Add(append(BeginPlain(nil, "add"), 1))
	f.Add(append(BeginPlain(nil, ""), make([]byte, maxJoined)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		if !PlainCalls.IsPlain(data) {
			return
		}
		m := PlainCalls.DecodePlain(data, actor.Reply[[]byte]{})
		if want, err := LinkProtocol.Decode(data, nil); err != nil || !reflect.DeepEqual(m, want) {
			t.Errorf("%x is %+v, but for the protocol %+v, %v", data, m, want, err)
		}
		if again, _, _ := LinkProtocol.Append(nil, m); len(m.Arg) > 0 && !bytes.Equal(again, data) {
			t.Errorf("%x became %x", data, again)
		}
	})
}
