package structure_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/wire"
)

type (
	oldLine struct {
		SKU  string
		Gift bool
	}
	oldOrder struct {
		Lines   []oldLine
		Note    string
		Coupon  *int
		Late    int `json:",omitempty"`
		OnHand  int `json:",omitempty"`
		Spelled int `json:"on_hand"`
	}
	newOrder struct {
		Lines  []struct{ SKU string }
		OnHand int
	}
)

func randomOrder(r *rand.Rand, i int) oldOrder {
	o := oldOrder{Note: fmt.Sprint("note ", i), Late: i / 150, OnHand: r.IntN(2), Spelled: 2 + i}
	for range r.IntN(3) {
		o.Lines = append(o.Lines, oldLine{fmt.Sprint("sku ", i), i > 100 && r.IntN(2) == 0})
	}
	if i == 180 {
		o.Coupon = new(0)
	}
	return o
}

// Some fields get their first data late, and on_hand is unknown only where OnHand is present.
func TestRemovingSeenFieldsChangesNeitherValuesNorSkippedData(t *testing.T) {
	for _, codec := range []wire.Codec{wire.CBOR, wire.JSON} {
		v, err := wire.NewValue[newOrder]("order", codec)
		if err != nil {
			t.Fatal(err)
		}
		read := func(data []byte, all []structure.SkippedValue) (newOrder, []structure.SkippedValue) {
			order, _, err := v.Decode(data)
			if err != nil {
				t.Fatal(err)
			}
			return order, structure.WithSkipped(all, v.Fields().UnknownValues(data, true)...)
		}
		var got, want newOrder
		var gotSkipped, wantSkipped []structure.SkippedValue
		seen, r, complete := structure.NewSeenFields(v.Fields()), rand.New(rand.NewPCG(1, 2)), 0
		for i := range 200 {
			data, _ := codec.Append(nil, randomOrder(r, i))
			shorter := seen.Remove(data)
			want, wantSkipped = read(data, wantSkipped)
			got, gotSkipped = read(shorter, gotSkipped)
			if !reflect.DeepEqual(got, want) || !slices.Equal(gotSkipped, wantSkipped) {
				t.Fatalf("%s, order %d: got %v and %v, want %v and %v", codec.Name(), i, got, gotSkipped, want, wantSkipped)
			}
			if _, hasUnknown, _ := v.Decode(shorter); hasUnknown {
				seen.Add(shorter)
			} else {
				complete++
			}
		}
		if complete < 70 { // about half of the orders have both spellings
			t.Errorf("%s: %d of 200 orders have lost all their unknown fields, want at least 70", codec.Name(), complete)
		}
	}
}
