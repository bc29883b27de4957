package gateway

import (
	"bytes"
	"encoding/json"
	"testing"
)

func FuzzTokenizer(f *testing.F) {
	for _, seed := range []string{
		`0`, ` "" `, `null`, "\"\xff\"", `[[],{},[{}],true,false,null]`,
		"{ \"a\\\"\\\\\" :\t-1.5e+3 ,\r\n\"\\u00e9\\ud83d\\ude00\": [ \"é,:]}\" , 10]}",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if !json.Valid(data) {
			return
		}
		ours, library := tokenizer{data: data}, json.NewDecoder(bytes.NewReader(data))
		library.UseNumber()
		for {
			wantMore := library.More()
			want, err := library.Token()
			if err != nil {
				return
			}
			more, got := ours.more(), ours.next()
			if more != wantMore || got != want || int64(ours.offset) != library.InputOffset() {
				t.Fatalf("%q: more is %v, and %#v ends at %d; want %v, %#v and %d", data, more, got, ours.offset, wantMore, want, library.InputOffset())
			}
		}
	})
}
