package manage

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
	longExcerpt  = 64 << 10 // of a state, or a run's input or result
	shortExcerpt = 2 << 10  // of an item in a list
)

func excerptOf(text string, limit int) *adminjson.Excerpt {
	if len(text) <= limit {
		return &adminjson.Excerpt{Text: text}
	}
	return &adminjson.Excerpt{Text: strings.ToValidUTF8(text[:limit], ""), Truncated: true}
}

// encodedExcerpt shows a value without knowing its type. codec may be empty.
func encodedExcerpt(data []byte, codec string, limit int) *adminjson.Excerpt {
	if len(data) == 0 {
		return nil
	}
	text := encodedJSON(data, codec)
	if text == nil {
		return excerptOf("base64:"+base64.StdEncoding.EncodeToString(data), limit)
	}
	return excerptOf(string(text), limit)
}

// encodedJSON converts CBOR or JSON, and returns nil for other data.
func encodedJSON(data []byte, codec string) (text []byte) {
	var value any
	switch {
	case codec == wire.JSON.Name() && json.Valid(data):
		return data
	case codec == wire.CBOR.Name() && cbor.Unmarshal(data, &value) == nil:
		text, _ = marshal(jsonValue(value)) // nil if it fails
	case codec == "":
		text = recordOf(driver.Record{Data: data}).Data
	}
	return text
}

func marshal(v any) ([]byte, error) { return statepatch.Marshal(v) }

// argumentExcerpt returns nil for nil, and for a value that JSON cannot express.
func argumentExcerpt(arg any) *adminjson.Excerpt {
	text, err := marshal(arg)
	if err != nil || arg == nil {
		return nil
	}
	return excerptOf(string(text), shortExcerpt)
}
