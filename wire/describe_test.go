package wire_test

import (
	"bytes"
	"encoding/json"
	"math"
	"math/big"
	"reflect"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/wire"
)

// A labels is usable only once it has been decoded.
type labels struct{ m map[string]bool }

func (l labels) MarshalText() ([]byte, error) { return nil, nil }
func (l *labels) UnmarshalText([]byte) error  { l.m = map[string]bool{}; return nil }

type part struct {
	Count  int `json:"count,omitempty"`
	Weight float64
	Quoted int `json:",string"`
}

type Audit struct{ By string }

type assembly struct {
	Audit
	ID     [2]byte `cbor:"1,keyasint"`
	Parts  []part
	ByName map[string]*part
	Main   part
	Pair   struct {
		_     struct{} `cbor:",toarray"`
		Left  part
		Right int
	}
	Spare  *part
	At     time.Time
	Total  *big.Int
	Labels labels
}

// Compact keeps the value, and Variants restores the encoder's bytes from its result.
func FuzzStructure(f *testing.F) {
	var values []*wire.Value[assembly]
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON} {
		v, err := wire.NewValue[assembly]("assembly", codec)
		if err != nil {
			f.Fatal(err)
		}
		values = append(values, v)
		for _, seed := range []assembly{{}, {
			Audit: Audit{"ann"}, ID: [2]byte{0, 1}, Parts: []part{{}, {1, math.Copysign(0, -1), 2}}, ByName: map[string]*part{"": nil, `"`: {}},
			Spare: &part{}, At: time.Unix(5, 0).UTC(), Total: new(big.Int),
		}} {
			data, _ := v.Append(nil, &seed)
			f.Add(data)
		}
	}
	f.Add([]byte("\xa1\x65parts\x9b\xff\xff\xff\xff\xff\xff\xff\xff"))
	f.Add([]byte(`{"main": {"COUNT": 1, "x": [{}]}, "by_name": {"a": 3}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, v := range values {
			s := v.Fields()
			s.Compact(data)
			v.Dropped(data)
			x, _, err := v.Decode(data)
			if err == nil {
				data, err = v.Append(nil, &x)
			}
			if err != nil {
				continue
			}
			want, _, _ := v.Decode(data)
			compact := s.Compact(data)
			got, unknown, err := v.Decode(compact)
			if again, _ := v.Append(nil, &got); err != nil || unknown || !bytes.Equal(again, data) || !reflect.DeepEqual(got.Labels, want.Labels) {
				t.Fatalf("%q became %q: %+v, %v", data, compact, got, err)
			}
			stored := new(structure.Schema)
			if text, err := json.Marshal(s); err != nil || json.Unmarshal(text, stored) != nil {
				t.Fatal("the schema cannot be stored", err)
			}
			for first := range structure.Variants(compact, []*structure.Schema{stored}) {
				if !bytes.Equal(first, data) {
					t.Fatalf("%q came back as %q", data, first)
				}
				break
			}
		}
	})
}
