package crdt

import (
	"io"
	"reflect"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe/internal/basics/fields"
)

// identify returns the encoding of a set element or a map key. It omits each struct field that
// decoding restores without it, so that adding a field to E does not change existing elements.
func identify[E any](e E) string {
	full := encode(e)
	if reflect.TypeFor[E]().Kind() == reflect.String || !isContainer(full[0]) {
		return full
	}
	root, _, err := parseItem([]byte(full))
	if err != nil {
		return full // beyond the parser's limits, which are the same on every node
	}
	var buf []byte
	unchanged := func() bool {
		buf = root.append(buf[:0])
		decoded, err := decode[E](string(buf))
		if err != nil {
			return false
		}
		again, err := tryEncode(decoded)
		return err == nil && again == full
	}
	root.trim(unchanged)
	// Parsing alone can change a custom encoding: it shortens lengths and drops some tags.
	if id := string(root.append(buf[:0])); id == full || unchanged() {
		return id
	}
	return full
}

// Parts of the first byte of a CBOR data item (RFC 8949, section 3).
const (
	majorMask  = 0xe0
	majorArray = 0x80
	majorMap   = 0xa0
	length16   = 25
)

func isContainer(first byte) bool {
	return (first&majorMask == majorArray || first&majorMask == majorMap) && first&^majorMask <= length16
}

// An item is a CBOR array or map with its children, or any other data item in raw form.
type item struct {
	key      cbor.RawMessage // in a map
	raw      cbor.RawMessage
	major    byte
	children []item
	omitted  bool
}

// parseItem reads the first data item.
func parseItem(data []byte) (it item, rest []byte, err error) {
	if len(data) == 0 || !isContainer(data[0]) {
		rest, err = cbor.UnmarshalFirst(data, &it.raw)
		return it, rest, err
	}
	major, n, rest, ok := fields.CutHead(data)
	if !ok || n > uint64(len(rest)) {
		return it, nil, io.ErrUnexpectedEOF
	}
	it.major, it.children = major, make([]item, n)
	for i := 0; i < len(it.children) && err == nil; i++ {
		var key cbor.RawMessage
		if it.major == majorMap {
			if rest, err = cbor.UnmarshalFirst(rest, &key); err != nil {
				break
			}
		}
		it.children[i], rest, err = parseItem(rest)
		it.children[i].key = key
	}
	return it, rest, err
}

// trim omits the map entries without which unchanged still reports true.
func (it *item) trim(unchanged func() bool) {
	for i := range it.children {
		child := &it.children[i]
		if child.omitted = it.major == majorMap; !child.omitted || !unchanged() {
			child.omitted = false
			child.trim(unchanged)
		}
	}
}

func (it *item) append(b []byte) []byte {
	if it.major == 0 {
		return append(b, it.raw...)
	}
	n := 0
	for i := range it.children {
		if !it.children[i].omitted {
			n++
		}
	}
	b = fields.AppendHead(b, it.major, uint64(n))
	for i := range it.children {
		if child := &it.children[i]; !child.omitted {
			b = child.append(append(b, child.key...))
		}
	}
	return b
}
