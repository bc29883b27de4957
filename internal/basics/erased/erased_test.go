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

func TestTypedDecodeAllocatesNothing(t *testing.T) {
	c, err := erased.NewCodec[point]("point", nil)
	if err != nil {
		t.Fatal(err)
	}
	want := point{300, -4}
	data, err := erased.Encode(c, want)
	if err != nil {
		t.Fatal(err)
	}
	var got point
	allocations := testing.AllocsPerRun(100, func() { got, _, err = erased.Decode[point](c, data) })
	if got != want || err != nil || allocations != 0 {
		t.Errorf("got %v, error %v, in %v allocations; want %v in none", got, err, allocations, want)
	}
}
