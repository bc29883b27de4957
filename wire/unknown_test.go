package wire_test

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/wire"
)

type oldLine struct {
	wire.Unknown
	SKU string
}

type oldOrder struct {
	wire.Unknown
	Lines  []oldLine
	ByName map[string]*oldLine
	Plain  struct{ A int }
}

type newLine struct {
	wire.Unknown
	SKU      string
	Discount *int
	Sku      bool `cbor:"7,keyasint"`
}

type newOrder struct {
	Lines  []newLine
	ByName map[string]*newLine
	Plain  struct{ A int }
	Note   string
	Counts map[string]int
}

// A prefixed codec wraps another, as one that encrypts does.
type prefixed struct{ wire.Codec }

func (prefixed) Name() string { return "prefixed" }

func (p prefixed) Append(dst []byte, v any) ([]byte, error) {
	return p.Codec.Append(append(dst, '!'), v)
}

func (p prefixed) Decode(data []byte, into any) error { return p.Codec.Decode(data[1:], into) }

func storedAs[T any](t testing.TB, c wire.Codec, x T) (*wire.Value[T], []byte) {
	t.Helper()
	v, err := wire.NewValue[T]("value", c)
	if err != nil {
		t.Fatal(err)
	}
	data, err := v.Append(nil, &x)
	if err != nil {
		t.Fatal(err)
	}
	return v, data
}

func sampleOrder() newOrder {
	return newOrder{
		Lines:  []newLine{{SKU: "a", Discount: new(0)}, {SKU: "b", Discount: new(5), Sku: true}},
		ByName: map[string]*newLine{"x": {Sku: true}, "y": nil},
		Note:   "troupe.unknown\xff", Counts: map[string]int{"zero": 0},
	}
}

func TestUnknownFieldsMoveWithTheirValue(t *testing.T) {
	for _, codec := range []wire.Codec{wire.CBOR, prefixed{wire.CBOR}} {
		newer, data := storedAs(t, codec, sampleOrder())
		older, _ := storedAs(t, codec, oldOrder{})
		order, lost, err := older.Decode(data)
		if _, again := storedAs(t, codec, order); lost || err != nil || !bytes.Equal(again, data) {
			t.Fatalf("%s: %x has become %x (fields lost: %v, error: %v)", codec.Name(), data, again, lost, err)
		}
		order.Lines = []oldLine{order.Lines[1], {SKU: "c"}, order.Lines[0]}
		order.ByName["x"].Unknown = wire.Unknown{}
		want := sampleOrder()
		want.Lines, want.ByName["x"].Sku = []newLine{want.Lines[1], {SKU: "c"}, want.Lines[0]}, false
		_, data = storedAs(t, codec, order)
		if got, _, err := newer.Decode(data); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v and error %v, want %+v", codec.Name(), got, err, want)
		}
	}
}

func TestOnlyStructsWithoutUnknownDropFields(t *testing.T) {
	data, _ := wire.CBOR.Append(nil, map[string]any{"Kept": 1, "Plain": map[string]int{"B": 2}, "by_name": 3})
	older, _ := storedAs(t, nil, oldOrder{})
	if got := fmt.Sprint(older.Dropped(data)); got != "[oldOrder.Plain.B]" {
		t.Errorf("dropped %s, want only Plain.B", got)
	}
}

func TestADeclaredFieldWinsOverAKeptOne(t *testing.T) {
	newer, data := storedAs(t, nil, newLine{Discount: new(1)})
	var old oldLine
	if err := wire.CBOR.Decode(data, &old); err != nil {
		t.Fatal(err)
	}
	_, data = storedAs(t, nil, newLine{Unknown: old.Unknown, Discount: new(2)})
	if got, _, err := newer.Decode(data); err != nil || *got.Discount != 2 {
		t.Errorf("got %+v and error %v, want the discount 2", got, err)
	}
}

func TestEmbeddingUnknownChangesNoByteAndNoSchema(t *testing.T) {
	with, got := storedAs(t, nil, oldLine{SKU: "a"})
	without, want := storedAs(t, nil, struct{ SKU string }{"a"})
	if !bytes.Equal(got, want) || with.Schema() != without.Schema() {
		t.Errorf("got %x with %s, want %x with %s", got, with.Schema(), want, without.Schema())
	}
	line := oldLine{SKU: "a"}
	if n := testing.AllocsPerRun(10, func() { _, _ = with.Append(got[:0], &line) }); n != 0 {
		t.Errorf("a value without kept fields takes %v allocations, want 0", n)
	}
}

func TestUnknownIsRefusedWhereItCannotWork(t *testing.T) {
	errorOf := func(_ any, err error) error { return err }
	type tuple struct {
		_ struct{} `cbor:",toarray"`
		wire.Unknown
	}
	type gift struct {
		wire.Unknown
		Note string
	}
	type twice struct {
		oldLine
		gift
	}
	for name, err := range map[string]error{
		"JSON":                     errorOf(wire.NewValue[[]oldLine]("v", wire.JSON)),
		"wrapped JSON":             errorOf(wire.NewValue[oldLine]("v", prefixed{wire.JSON})),
		"twice":                    errorOf(wire.NewValue[twice]("v", nil)),
		"twice in a wrapped codec": errorOf(wire.NewValue[[]twice]("v", prefixed{wire.CBOR})),
		"tuple in a wrapped codec": errorOf(wire.NewValue[tuple]("v", prefixed{wire.CBOR})),
		"named":                    errorOf(wire.NewValue[struct{ Rest wire.Unknown }]("v", nil)),
		"map key":                  errorOf(wire.NewValue[map[oldLine]int]("v", nil)),
		"tuple":                    errorOf(wire.NewValue[tuple]("v", nil)),
	} {
		if !strings.Contains(fmt.Sprint(err), "wire.Unknown") {
			t.Errorf("%s: got the error %v, want one that names wire.Unknown", name, err)
		}
	}
}

// Whatever can be read must be written so that it can be read again.
func FuzzUnknownFields(f *testing.F) {
	_, data := storedAs(f, nil, sampleOrder())
	f.Add(data)
	f.Add([]byte("\xa1\x6etroupe.unknown\x67\xa2\x61a\x01\x61a\x02"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second oldOrder
		if err := wire.CBOR.Decode(data, &first); err != nil && !errors.Is(err, wire.ErrUnknownFields) {
			return
		}
		again, err := wire.CBOR.Append(nil, first)
		if err != nil && bytes.Contains(data, []byte("troupe.unknown")) {
			return // the input has forged the kept fields
		}
		if err := errors.Join(err, wire.CBOR.Decode(again, &second)); err != nil {
			t.Errorf("%x was written as %x: %v", data, again, err)
		}
	})
}
