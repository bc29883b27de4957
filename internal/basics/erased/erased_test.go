package erased_test

import (
	"errors"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/wire"
)

type point struct{ X, Y int }

func TestDecodeReplacesTheWholeValue(t *testing.T) {
	c, err := erased.NewCodec[point]("point", wire.JSON)
	if err != nil {
		t.Fatal(err)
	}
	got := point{1, 2}
	unknown, err := c.Decode([]byte(`{"X":3,"Z":4}`), &got)
	if want := (point{X: 3}); got != want || !unknown || err != nil {
		t.Errorf("got %v, unknown fields %v, error %v; want %v with unknown fields", got, unknown, err, want)
	}
	if _, err := c.Decode([]byte(`{"X":"3"}`), nil); !errors.Is(err, wire.ErrUndecodable) {
		t.Errorf("a check of bad data gives %v, want ErrUndecodable", err)
	}
}

// A wrapper is an application's codec, which allows a recursive type.
type wrapper struct{ wire.Codec }

func (wrapper) Name() string { return "wrapper" }

type leaf struct {
	wire.Unknown
	Cents int
}

type tree struct {
	leaf
	Pointer  *leaf
	List     []leaf
	Map      map[string]leaf
	Children []*tree
	Parent   *tree `json:"-"`
}

func TestOnlyAValueWithAKeptFieldHasKeys(t *testing.T) {
	c, err := erased.NewCodec[tree]("tree", wrapper{wire.CBOR})
	if err != nil {
		t.Fatal(err)
	}
	var kept leaf
	if err := wire.CBOR.Decode([]byte("\xa1\x63Tip\x01"), &kept); err != nil {
		t.Fatal(err)
	}
	want := string(c.Fields().AsCBOR().Keys())
	for name, value := range map[string]tree{
		"embedded":  {leaf: kept},
		"pointer":   {Pointer: &kept},
		"list":      {List: []leaf{{}, kept}},
		"map":       {Map: map[string]leaf{"a": {}, "b": kept}},
		"recursive": {Children: []*tree{nil, {Children: []*tree{{leaf: kept}}}}},
	} {
		if got := c.KeysIfKeeping(&value); got == "" || got != want {
			t.Errorf("%s: got the keys %q, want %q", name, got, want)
		}
	}
	plain := &tree{Pointer: new(leaf), List: []leaf{{Cents: 1}}}
	plain.Children, plain.Parent = []*tree{{Parent: plain}}, &tree{leaf: kept} // no parent is encoded
	var got string
	if allocations := testing.AllocsPerRun(100, func() { got = c.KeysIfKeeping(plain) }); got != "" || allocations != 0 {
		t.Errorf("a value without a kept field has the keys %q after %v allocations, want none of either", got, allocations)
	}
}

func TestTypedDecodeAllocatesNothing(t *testing.T) {
	c, err := erased.NewCodec[point]("point", nil)
	if err != nil {
		t.Fatal(err)
	}
	want := point{300, -4}
	data, err := erased.Append(c, nil, want)
	if err != nil {
		t.Fatal(err)
	}
	var got point
	allocations := testing.AllocsPerRun(100, func() { got, _, err = erased.Decode[point](c, data) })
	if got != want || err != nil || allocations != 0 {
		t.Errorf("got %v, error %v, in %v allocations; want %v in none", got, err, allocations, want)
	}
}
