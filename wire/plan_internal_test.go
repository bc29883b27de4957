package wire

import (
	"bytes"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"testing"
	"unsafe"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/testing/seeded"
)

type word string

type inner struct {
	Yes   bool
	Word  word `json:"w"`
	Empty struct{}
}

// planned has all that a plan is made for.
type planned struct {
	Bool   bool
	I      int
	I8     int8
	I16    int16
	I32    int32
	I64    int64
	U      uint
	U8     uint8
	U16    uint16
	U32    uint32
	U64    uint64
	Text   string
	Bytes  []byte `cbor:"b"`
	Inner  inner
	hidden *int   `cbor:"-"` // does not travel and must not be touched
	Longer string `cbor:"a key with more than twenty-three bytes"`
}

func drawPlanned(draw seeded.Source) planned {
	return planned{
		Bool: draw.Bool(),
		I:    int(draw.Bits()), I8: int8(draw.Bits()), I16: int16(draw.Bits()), I32: int32(draw.Bits()), I64: int64(draw.Bits()),
		U: uint(draw.Bits()), U8: uint8(draw.Bits()), U16: uint16(draw.Bits()), U32: uint32(draw.Bits()), U64: draw.Bits(),
		Text:  string(draw.Bytes()),
		Inner: inner{Yes: draw.Bool(), Word: word(draw.Text())},
		Bytes: seeded.OneOf(draw, nil, draw.Bytes()),
	}
}

func TestPropertyPlanWritesAndReadsAsTheLibrary(t *testing.T) {
	p := planOf(CBOR, reflect.TypeFor[planned]())
	if p == nil {
		t.Fatal("planned has no plan")
	}
	seeded.Check(t, func(draw seeded.Source) {
		v := drawPlanned(draw)
		got := p.append(nil, unsafe.Pointer(&v))
		want, err := CBOR.Append(nil, v)
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("plan wrote %#v as\n%x, the library as\n%x, %v", v, got, want, err)
		}
		var one, other planned
		if !p.decode(got, unsafe.Pointer(&one)) {
			t.Fatalf("the plan does not read %x, which it wrote", got)
		}
		if err := CBOR.Decode(got, &other); err != nil || !reflect.DeepEqual(one, other) {
			t.Fatalf("plan read %x as\n%#v, the library as\n%#v, %v", got, one, other, err)
		}
	})
}

// FuzzPlan: whatever a plan reads, the library reads in the same way, from
// bytes that belong to somebody else.
func FuzzPlan(f *testing.F) {
	p := planOf(CBOR, reflect.TypeFor[planned]())
	for _, v := range []planned{
		{},
		{Bytes: []byte{}, Text: "x", I8: math.MinInt8, U64: math.MaxUint64, I64: math.MinInt64},
		{Bytes: make([]byte, 300), I: -500, U32: 70_000, Inner: inner{Yes: true, Word: "w"}},
	} {
		data := p.append(nil, unsafe.Pointer(&v))
		f.Add(data)
		f.Add(append(data, 0))
		f.Add(data[:len(data)-1])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var one, other planned
		if !p.decode(data, unsafe.Pointer(&one)) {
			return
		}
		if err := CBOR.Decode(data, &other); err != nil || !reflect.DeepEqual(one, other) {
			t.Fatalf("plan read %x as\n%#v, the library as\n%#v, %v", data, one, other, err)
		}
	})
}

func TestPlanIsOnlyForWhatItKnows(t *testing.T) {
	for _, v := range []any{
		struct{ N big.Int }{},
		struct{ A netip.Addr }{},
		struct{ M map[bool]int }{},
		struct {
			K int `cbor:"-1,keyasint"`
		}{},
		struct {
			_ struct{} `cbor:",toarray"`
			A int
		}{},
		struct{ inner }{},
	} {
		if p := planOf(CBOR, reflect.TypeOf(v)); p != nil {
			t.Errorf("planOf(%T) = %+v, want none", v, p)
		}
	}
	if p := planOf(JSON, reflect.TypeFor[planned]()); p != nil {
		t.Error("JSON has a plan")
	}
}

// TestPlanReadsEachIntegerAsTheLibrary tries all sizes around their bounds.
func TestPlanReadsEachIntegerAsTheLibrary(t *testing.T) {
	type small struct {
		I int8
		U uint16
	}
	p := planOf(CBOR, reflect.TypeFor[small]())
	edges := []uint64{0, 1, 23, 24, 127, 128, 255, 256, 65_535, 65_536, math.MaxInt64, math.MaxInt64 + 1, math.MaxUint64}
	for _, major := range []byte{cborUint, cborNeg, cborBytes} {
		for _, n := range edges {
			for _, m := range edges {
				data := fields.AppendHead(append(fields.AppendHead([]byte{0xa2, 0x61, 'I'}, major, n), 0x61, 'U'), cborUint, m)
				var one, other small
				ok, err := p.decode(data, unsafe.Pointer(&one)), CBOR.Decode(data, &other)
				if ok != (err == nil) || ok && one != other {
					t.Errorf("plan read %x as %+v, %v; the library as %+v, %v", data, one, ok, other, err)
				}
			}
		}
	}
}
