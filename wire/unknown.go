package wire

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/troupe-go/troupe/internal/basics/structure"
)

// Unknown, embedded in a struct, keeps the fields that the struct does not declare when it is
// decoded, and writes them back when it is encoded. Older code then preserves what a newer release
// has stored, although it cannot update it. Embed Unknown in each struct that may gain a field,
// also in nested ones. That changes no encoded byte. A struct that embeds such a struct needs no
// Unknown of its own, and a second one is refused.
//
// The kept fields are part of the struct's value: a copy has them, a new value has none, and ==
// compares them. To erase them, assign Unknown{}. Package encoding/json neither shows nor sets them.
//
// Unknown needs [CBOR] or a codec that wraps it. It is refused with [JSON], and keeps nothing with
// other codecs. The state of an event-sourced entity keeps nothing either, because its events have
// the data.
type Unknown struct {
	// UnknownFields is opaque. It is exported only so that the codec can reach it.
	UnknownFields string `cbor:"troupe.unknown,omitempty" json:"-"`
}

// appendSpread appends the library's encoding of a t, with the kept fields in their own places. It
// decodes the result, because kept fields that were overwritten, or moved beyond the limit of
// nesting, must fail this write and not every later read.
func (c *cborCodec) appendSpread(dst, data []byte, t reflect.Type) ([]byte, error) {
	if bytes.Contains(data, []byte(structure.HolderKey)) { // otherwise nothing is kept, as is usual
		data = describe(c, t).Spread(data)
		if err := c.lenient.Unmarshal(data, reflect.New(t).Interface()); err != nil {
			return dst, fmt.Errorf("the fields in a wire.Unknown cannot be written back: %w", err)
		}
	}
	return append(dst, data...), nil
}

// checkUnknown refuses a type with [Unknown] if the codec is [JSON] or wraps it, or if it would keep nothing.
func checkUnknown(c Codec, t reflect.Type) error {
	if !structure.CanHold(t) {
		return nil
	}
	inner, isBuiltIn := describeInner(c, t)
	if isBuiltIn && inner.Codec == structure.JSON {
		return fmt.Errorf("%v contains wire.Unknown, which the codec %s cannot keep: use wire.CBOR, or remove wire.Unknown", t, c.Name())
	}
	return inner.CheckHolders()
}
