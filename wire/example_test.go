package wire_test

import (
	"fmt"

	"github.com/troupe-go/troupe/wire"
)

func Example_addAField() {
	type OrderV1 struct{ Item string }
	type OrderV2 struct{ Item, Coupon string }
	v1 := wire.MustProtocol[OrderV1](wire.Message("shop.order", OrderV1{}))
	v2 := wire.MustProtocol[OrderV2](wire.Message("shop.order", OrderV2{}))
	data, _, err := v2.Append(nil, OrderV2{Item: "tea", Coupon: "WINTER"})
	if err != nil {
		panic(err)
	}
	fmt.Println(v1.Decode(data, nil))
	// Output: {tea} <nil>
}

func ExampleUnknown() {
	type older struct {
		wire.Unknown
		OnHand int
	}
	type newer struct{ OnHand, Reserved int }

	data, _ := wire.CBOR.Append(nil, newer{OnHand: 500, Reserved: 3})
	var old older
	_ = wire.CBOR.Decode(data, &old)
	old.OnHand++
	data, _ = wire.CBOR.Append(nil, old)

	var current newer
	_ = wire.CBOR.Decode(data, &current)
	fmt.Printf("%+v\n", current)
	// Output: {OnHand:501 Reserved:3}
}
