package display

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/troupe-go/troupe/store/driver"
)

var payloads = map[string]string{
	`{"a":9007199254740993}`:               `{"a":9007199254740993}`,
	"\xa1\x01\x82\xf9\x7e\x00\x41\xff":     `{"1":["NaN","/w=="]}`,
	"\xa1\x41\xff\xf6":                     `{"ff":null}`,
	"\x1b\xff\xff\xff\xff\xff\xff\xff\xff": "18446744073709551615",
	"\x3b\xff\xff\xff\xff\xff\xff\xff\xff": "-18446744073709551616",
	"\xd8\x63\x01":                         `{"tag":99,"value":1}`,
	"\x0a\x03ann":                          "", // Protobuf
	"5":                                    "", // 5 in JSON, -22 in CBOR
}

func FuzzJournalPayload(f *testing.F) {
	for data := range payloads {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r := RecordOf(driver.Record{Data: data})
		if want, known := payloads[string(data)]; known && string(r.Data) != want {
			t.Errorf("%x is shown as %s, want %s", data, r.Data, want)
		}
		if _, err := json.Marshal(r); err != nil || r.Data == nil && !bytes.Equal(r.Raw, data) {
			t.Errorf("%x is lost: %v", data, err)
		}
	})
}
