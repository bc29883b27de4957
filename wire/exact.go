package wire

import (
	"bytes"
	"encoding/json"
	"reflect"

	"github.com/troupe-go/troupe/internal/basics/layout"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// A state must keep the empty lists and maps that omitempty leaves out, whereas an argument's bytes
// must never change. An application's codec passes both to the same built-in codec, and may encrypt
// the result, so the empties cannot be added afterwards. Nor can that codec get a substitute for the
// state, because it may choose its key by the value. The built-in codec therefore recognizes the
// state by its address.

var (
	exactValues    syncmap.Map // has the layout.Data of each value that is in encodeExact
	emptiesFinders syncmap.Map // from a described to the result of structure.Schema.EmptiesFinder
)

// encodeExact implements structure.Schema.EncodeExact.
func (v *value) encodeExact(x any) ([]byte, error) {
	exactValues.Store(layout.Data(x), nil)
	defer exactValues.Delete(layout.Data(x))
	data, err := v.appendByCodec(nil, x)
	if err != nil || !json.Valid(data) {
		return data, err
	}
	// The codec may call encoding/json itself, perhaps with other white space and escapes.
	if empties := emptiesOf(JSON, x); empties != nil {
		plain, _ := json.Marshal(x) // after an error, it differs from data
		normal, _ := json.Marshal(json.RawMessage(data))
		if bytes.Equal(plain, normal) {
			return structure.Restore(plain, empties), nil
		}
	}
	return data, nil
}

// emptiesOf returns nil unless x is in encodeExact and has empties.
func emptiesOf(c Codec, x any) []byte {
	if _, isExact := exactValues.Load(layout.Data(x)); !isExact || layout.Data(x) == nil {
		return nil
	}
	key := described{c.Name(), reflect.TypeOf(x)}
	finder, ok := emptiesFinders.Load(key)
	if !ok {
		finder, _ = emptiesFinders.LoadOrStore(key, describe(c, key.typ).EmptiesFinder(key.typ, c.Append))
	}
	if find := finder.(func(reflect.Value) []byte); find != nil {
		return find(reflect.ValueOf(x))
	}
	return nil
}
