package wiretest_test

import (
	"testing"

	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/wire/wiretest"
)

func ExampleGolden() {
	var t *testing.T // the running test
	type Order struct{ Item string }
	wiretest.Golden(t, "testdata/shop.txt", wire.MustProtocol[Order](wire.Message("shop.order", Order{})))
}
