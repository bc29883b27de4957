package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

func ExampleViewOp_Optimistic() {
	type Shop struct{ TaxPercent, Takings int }
	shops, invoices := entity.Stored[Shop]("shop"), entity.Stored[int]("invoice")
	setTax := entity.Method(shops, "set-tax", func(s *Shop, _ entity.Ctx, percent int) (int, error) {
		s.TaxPercent = percent
		return percent, nil
	})
	// Invoices read the tax without locking the shop, whose takings may change all the time.
	tax := entity.View(shops, "tax", func(s *Shop, _ entity.None) (int, error) {
		return s.TaxPercent, nil
	}).Optimistic()
	issue := entity.Transaction(invoices, "issue", func(total *int, c entity.Ctx, net int) (int, error) {
		percent, err := tax(c, shops, "main", entity.None{})
		*total = net + net*percent/100
		return *total, err
	})

	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	shop, invoice := ok(shops.In(sandbox)), ok(invoices.In(sandbox))
	ok(setTax(ctx, shop, "main", 10))
	fmt.Println(issue(ctx, invoice, "1", 100))
	fmt.Println(issue(ctx, invoice, "2", 200))
	ok(setTax(ctx, shop, "main", 20))
	fmt.Println(issue(ctx, invoice, "3", 100))
	// Output:
	// 110 <nil>
	// 220 <nil>
	// 120 <nil>
}
