package display

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/store/driver"
)

// RecordOf shows a stored record whose codec is unknown. Some bytes, such as "5", are valid in both
// JSON and CBOR with different meanings. Those stay raw, as do the bytes of other codecs.
func RecordOf(r driver.Record) adminjson.JournalRecord {
	doc := adminjson.JournalRecord{Seq: r.Seq, Name: r.Name}
	var value any
	switch isJSON, isCBOR := json.Valid(r.Data), cbor.Unmarshal(r.Data, &value) == nil; {
	case isJSON && !isCBOR:
		doc.Data = r.Data
	case isCBOR && !isJSON:
		doc.Data, _ = Marshal(jsonValue(value)) // nil if it fails
	}
	if doc.Data == nil {
		doc.Raw = r.Data
	}
	return doc
}

// jsonValue replaces the parts of a decoded CBOR value that JSON lacks: keys that are not strings,
// tags, and floats that are not finite. It changes slices in place.
func jsonValue(v any) any {
	switch v := v.(type) {
	case map[any]any:
		object := make(map[string]any, len(v))
		for key, value := range v {
			if raw, ok := key.(cbor.ByteString); ok {
				key = fmt.Sprintf("%x", string(raw))
			}
			object[fmt.Sprint(key)] = jsonValue(value)
		}
		return object
	case []any:
		for i := range v {
			v[i] = jsonValue(v[i])
		}
	case cbor.Tag:
		return map[string]any{"tag": v.Number, "value": jsonValue(v.Content)}
	case big.Int:
		return &v
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Sprint(v)
		}
	}
	return v
}
