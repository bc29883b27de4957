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
		if _, err := Stack(c, Racks, m.To, m.Boxes); err != nil {
			return 0, err
		}
		return s.Stack(c, -m.Boxes)
	})
)

func ExampleTransaction() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Racks))
	ok(Stack(ctx, Racks, "a", 5))

	fmt.Println(Shift(ctx, Racks, "a", Shipment{To: "b", Boxes: 3}))
	fmt.Println(Shift(ctx, Racks, "a", Shipment{To: "b", Boxes: 3}))
	fmt.Println(Stack(ctx, Racks, "b", 0))
	// Output:
	// 2 <nil>
	// 0 a rack holds 0 to 10 boxes
	// 3 <nil>
}
