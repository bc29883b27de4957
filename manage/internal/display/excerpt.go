package display

import (
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// The limits of an Excerpt, in bytes.
const (
	LongExcerpt  = 64 << 10 // of a state, or a run's input or result
	ShortExcerpt = 2 << 10  // of an item in a list
)

// ExcerptOf cuts a text to at most limit bytes, without splitting a character.
func ExcerptOf(text string, limit int) *adminjson.Excerpt {
	if len(text) <= limit {
		return &adminjson.Excerpt{Text: text}
	}
	return &adminjson.Excerpt{Text: strings.ToValidUTF8(text[:limit], ""), Truncated: true}
}

// EncodedExcerpt shows a stored value without knowing its Go type: as JSON if it can, and otherwise
// in base64. An empty codec means that the codec is unknown. It returns nil if there is no data.
func EncodedExcerpt(data []byte, codec string, limit int) *adminjson.Excerpt {
	if len(data) == 0 {
		return nil
	}
	text := EncodedJSON(data, codec)
	if text == nil {
		return ExcerptOf("base64:"+base64.StdEncoding.EncodeToString(data), limit)
	}
	return ExcerptOf(string(text), limit)
}

// EncodedJSON converts CBOR or JSON to JSON, and returns nil for other data. An empty codec means
// that the codec is unknown.
func EncodedJSON(data []byte, codec string) (text []byte) {
	var value any
	switch {
	case codec == wire.JSON.Name() && json.Valid(data):
		return data
	case codec == wire.CBOR.Name() && cbor.Unmarshal(data, &value) == nil:
		text, _ = Marshal(jsonValue(value)) // nil if it fails
	case codec == "":
		text = RecordOf(driver.Record{Data: data}).Data
	}
	return text
}

// Marshal returns the JSON of an application's value, in the form that a repair accepts back.
func Marshal(v any) ([]byte, error) { return statepatch.Marshal(v) }

// ArgumentExcerpt shows the argument of a message or a task. It returns nil for nil, and for a
// value that JSON cannot express.
func ArgumentExcerpt(arg any) *adminjson.Excerpt {
	text, err := Marshal(arg)
	if err != nil || arg == nil {
		return nil
	}
	return ExcerptOf(string(text), ShortExcerpt)
}
