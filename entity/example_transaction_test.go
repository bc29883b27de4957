package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

type (
	Rack     struct{ Boxes int }
	Shipment struct {
		To    string
		Boxes int
	}
)

const ErrCapacity = entity.Error("a rack holds 0 to 10 boxes")

func (s *Rack) Stack(_ entity.Ctx, boxes int) (int, error) {
	s.Boxes += boxes
	if s.Boxes < 0 || s.Boxes > 10 {
		return 0, ErrCapacity
	}
	return s.Boxes, nil
}

var (
	Racks = entity.Stored[Rack]("rack")
	Stack = entity.Method(Racks, "stack", (*Rack).Stack)
	Shift = entity.Transaction(Racks, "shift", func(s *Rack, c entity.Ctx, m Shipment) (int, error) {
		if m.To == c.ID() { // an entity cannot call itself
			return s.Boxes, nil
		}
		if _, err := Stack(c, Racks.On(c), m.To, m.Boxes); err != nil {
			return 0, err
		}
		return s.Stack(c, -m.Boxes)
	})
)

func ExampleTransaction() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	racks := ok(Racks.In(sandbox))
	ok(Stack(ctx, racks, "a", 5))

	fmt.Println(Shift(ctx, racks, "a", Shipment{To: "b", Boxes: 3}))
	fmt.Println(Shift(ctx, racks, "a", Shipment{To: "b", Boxes: 3}))
	fmt.Println(Stack(ctx, racks, "b", 0))
	// Output:
	// 2 <nil>
	// 0 a rack holds 0 to 10 boxes
	// 3 <nil>
}
