package wire

import (
	"bytes"
	"encoding/json"
	"reflect"
	"runtime"
	"unsafe"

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
	exactPlans     syncmap.Map // from a reflect.Type to its *plan with rules.exact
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

// AppendExact implements structure.ExactAppender.
func (c *cborCodec) AppendExact(dst []byte, pointer any) []byte {
	t := reflect.TypeOf(pointer).Elem()
	p, ok := exactPlans.Load(t)
	if !ok {
		r := c.rules()
		r.exact = true
		p, _ = exactPlans.LoadOrStore(t, planFor(t, r, cborDepth))
	}
	dst = p.(*plan).encode(dst, layout.Data(pointer))
	runtime.KeepAlive(pointer) // appendOwnForm gets only a number, which does not protect the value from the garbage collector
	return dst
}

// appendIfExact returns nil unless x is in encodeExact, and a plan can encode it.
func (c *cborCodec) appendIfExact(dst []byte, x any) []byte {
	if !isExact(x) {
		return nil
	}
	pointer := reflect.New(reflect.TypeOf(x))
	pointer.Elem().Set(reflect.ValueOf(x))
	return c.AppendExact(dst, pointer.Interface())
}

// library encodes the parts of an exact plan that have their own marshaler.
var library = newCBOR()

// appendOwnForm appends the t at an address, or returns nil, after which the caller's fallback reports the failure. The
// address is a number so that the values of other plans stay on the stack. Those of an exact plan are always on the heap.
func appendOwnForm(dst []byte, t reflect.Type, address uintptr) []byte {
	defer func() { _ = recover() }()
	v, err := library.times.normalize(reflect.NewAt(t, *(*unsafe.Pointer)(unsafe.Pointer(&address))).Interface())
	out := bytes.NewBuffer(dst)
	if err != nil || library.enc.MarshalToBuffer(v, out) != nil {
		return nil
	}
	return out.Bytes()
}

func isExact(x any) bool {
	_, found := exactValues.Load(layout.Data(x))
	return found && layout.Data(x) != nil
}

// emptiesOf returns nil unless x is in encodeExact and has empties.
func emptiesOf(c Codec, x any) []byte {
	if !isExact(x) {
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
