package structure

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

func splitByDecoder(data []byte) (items []item, isMap, ok bool) {
	d := json.NewDecoder(bytes.NewReader(data))
	open, _ := d.Token()
	if isMap = open == json.Delim('{'); !isMap && open != json.Delim('[') {
		return nil, false, false
	}
	for d.More() {
		var it item
		from := d.InputOffset()
		if isMap {
			if _, err := d.Token(); err != nil {
				return nil, false, false
			}
			it.key = bytes.TrimLeft(data[from:d.InputOffset()], ", \t\r\n")
		}
		if d.Decode((*json.RawMessage)(&it.value)) != nil {
			return nil, false, false
		}
		items = append(items, it)
	}
	_, err := d.Token()
	return items, isMap, err == nil && d.InputOffset() == int64(len(data))
}

func FuzzSplitJSON(f *testing.F) {
	for _, seed := range []string{
		`{}`, `[ ]`, ` { "a" : [1, {"b": "]"}] , "c\":,": "\\" }`, `["a",null,[[]],{"x":{}}]`, `[1] `, `[1][2]`, `{"a"}`, `[1,]`, `"["`, `7`, ``, `[`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		got, isMap, ok := splitJSON(data)
		want, wantMap, wantOK := splitByDecoder(data)
		if ok != wantOK || ok && (isMap != wantMap || !reflect.DeepEqual(got, want)) {
			t.Errorf("%q: got %v, %v, %v; want %v, %v, %v", data, got, isMap, ok, want, wantMap, wantOK)
		}
	})
}
