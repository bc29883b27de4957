package wire_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/wire"
)

// A wrapper is an application's codec around a built-in one.
type wrapper struct{ wire.Codec }

func (wrapper) Name() string { return "wrapper" }

// A Shelf has what only an application's codec accepts.
type Shelf struct {
	*Shelf
	fmt.Stringer
	OnHand int `json:"on_hand"`
	Below  []Shelf
	Any    any
	cached int
}

func TestAWrappedCodecKeepsItsRules(t *testing.T) {
	for _, inner := range []wire.Codec{wire.CBOR, wire.JSON} {
		data, encodeErr := inner.Append(nil, map[string]any{"OnHand": 1, "Below": []any{map[string]int{"OnHand": 2}}, "Unset": 0, "Set": 3})
		v, err := wire.NewValue[Shelf]("shelf", wrapper{inner})
		if err := errors.Join(encodeErr, err); err != nil {
			t.Fatal(err)
		}
		s, unknown, err := v.Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := fmt.Sprint(s.OnHand, s.Below[0].OnHand, s.cached, unknown, v.Dropped(data)), "1 2 0 true [Shelf.Set]"; got != want {
			t.Errorf("%s: got %s, want %s", inner.Name(), got, want)
		}
	}
}
