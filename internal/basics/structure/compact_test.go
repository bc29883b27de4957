package structure_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/troupe-go/troupe/wire"
)

type parcelLine struct {
	Name  string
	Units int `json:"units,omitempty"`
	Cents int
}

// A wideParcel has so many fields that its head shrinks when some are removed.
type wideParcel struct {
	A, B, C, D, E, F, G, H, I, J, K, L, M, N, O, P, Q, R, S, T, U, V, W, X, Y, Z int
}

type parcel struct {
	ID     [2]byte `cbor:"1,keyasint"`
	Lines  []parcelLine
	ByName map[string]*parcelLine
	Main   parcelLine
	Spare  *parcelLine
	Wide   wideParcel
	At     time.Time
	Pair   struct {
		_     struct{} `cbor:",toarray"`
		Left  parcelLine
		Right int
	}
}

// Compact's bytes are stored and compared, so both of its forms must agree on any data.
func FuzzCompactInOnePass(f *testing.F) {
	codec, err := wire.NewValue[parcel]("parcel", wire.CBOR)
	if err != nil {
		f.Fatal(err)
	}
	s := codec.Fields()
	for _, seed := range []parcel{{}, {
		ID: [2]byte{0, 1}, Lines: []parcelLine{{}, {"nut", 1, 0}}, ByName: map[string]*parcelLine{"": nil, "a": {}, "b": {Cents: 3}},
		Spare: &parcelLine{}, Wide: wideParcel{C: 1, Z: 2}, At: time.Unix(5, 0).UTC(),
	}} {
		data, err := codec.Append(nil, &seed)
		if err != nil || !s.CompactsInOnePass(data) || len(s.Compact(data)) >= len(data) {
			f.Errorf("%q has not become shorter in one pass: %v", data, err)
		}
		for end := range len(data) + 1 {
			f.Add(data[:end])
		}
	}
	f.Add([]byte("\xa1\x65lines\x9b\xff\xff\xff\xff\xff\xff\xff\xff"))
	f.Add([]byte("\xa2\x64main\xa1\x65CENTS\x00\x61x\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, want := s.Compact(data), s.CompactByRewrite(data); !bytes.Equal(got, want) {
			t.Errorf("%q became %q; want %q", data, got, want)
		}
	})
}

func BenchmarkCompact(b *testing.B) {
	codec, _ := wire.NewValue[[]parcelLine]("lines", wire.CBOR)
	lines := make([]parcelLine, 1000)
	for i := range lines {
		lines[i] = parcelLine{"a line's name", i, i % 2}
	}
	data, _ := codec.Append(nil, &lines)
	s := codec.Fields()
	for name, compact := range map[string]func([]byte) []byte{"in one pass": s.Compact, "by a rewrite": s.CompactByRewrite} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				compact(data)
			}
		})
	}
}
