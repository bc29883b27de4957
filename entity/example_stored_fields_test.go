package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

func ExampleRemoved() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	type line struct{ SKU, Gift string }
	type before struct{ Lines []line }
	type after struct{ Lines []struct{ SKU string } }

	show(sandbox, func(s *before) { s.Lines = []line{{"lamp", "for Ann"}} })
	// A node would refuse this release without the option.
	show(sandbox, func(s *after) { s.Lines[0].SKU = "desk" }, entity.Removed("Lines[].Gift"))
	// Output:
	// {Lines:[{SKU:lamp Gift:for Ann}]} <nil>
	// {Lines:[{SKU:desk}]} <nil>
}

func ExampleStartsAtZero() {
	type charged struct{ WattHours int }
	type refunded struct{ WattHours int }
	type meter struct{ Charged, Refunded int }
	apply := func(m *meter, event any) {
		switch e := event.(type) {
		case charged:
			m.Charged += e.WattHours
		case refunded:
			m.Refunded += e.WattHours
		}
	}
	// This release adds Refunded together with its event, so the stored snapshots miss nothing.
	meters := entity.EventSourced("meter", apply, entity.Event[charged]("charged"), entity.Event[refunded]("refunded"),
		entity.StartsAtZero("Refunded"))
	refund := entity.Method(meters, "refund", func(m *meter, c entity.Ctx, wattHours int) (meter, error) {
		c.Emit(refunded{wattHours})
		return *m, nil
	})

	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	fmt.Println(refund(context.Background(), release(sandbox, meters), "garage", 500))
	// Output: {0 500} <nil>
}
