package fields

import (
	"bytes"
	"testing"
)

func FuzzReaderAcceptsOnlyWhatIsWritten(f *testing.F) {
	for _, seed := range []string{"", "\x02ab\x01\x01h\x00\x50uid45678", "\x82\x00ab\x01\x01h\x00\x50uid45678", "\x02ab\x02", "\xff\xff\xff\x7f"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r := Reader{Data: data, Shortest: true}
		again := AppendNode(AppendBool(AppendBytes(nil, r.Bytes()), r.Bool()), r.Node())
		if err := r.End(); err == nil && !bytes.Equal(again, data) {
			t.Errorf("%x was read as %x", data, again)
		}
		if n := r.Uint() + r.Fixed(8); n != 0 || r.Err == nil {
			t.Errorf("after the end of %x: %d, %v", data, n, r.Err)
		}
	})
}
