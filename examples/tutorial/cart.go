package main

import (
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

var prices = map[string]uint32{"tea": 40, "milk": 15}

type Cart struct {
	Lines []Line `json:"lines"`
}

type Line struct {
	Item  string `json:"item"`
	Cents uint32 `json:"cents"`
	By    string `json:"by"`
}

// The events.
type (
	Added    struct{ Line Line }
	Ordered  struct{ Lines []Line }
	Returned struct{ Lines []Line }
)

func (cart *Cart) Apply(event any) {
	switch e := event.(type) {
	case Added:
		cart.Lines = append(cart.Lines, e.Line)
	case Ordered:
		cart.Lines = nil
	case Returned:
		cart.Lines = append(cart.Lines, e.Lines...)
	}
}

func (cart *Cart) Add(c entity.Ctx, user User, item string) (Cart, error) {
	if prices[item] == 0 {
		return Cart{}, entity.Error("no such item")
	}
	if len(cart.Lines) >= 100 {
		return Cart{}, entity.Error("the cart is full")
	}
	c.Emit(Added{Line{item, prices[item], user.Name}})
	return *cart, nil
}

func (cart *Cart) Order(c entity.Ctx, _ entity.None) ([]Line, error) {
	lines := cart.Lines
	if len(lines) == 0 {
		return nil, entity.Error("the cart is empty")
	}
	c.Emit(Ordered{lines})
	return lines, nil
}

func (cart *Cart) Return(c entity.Ctx, lines []Line) (entity.None, error) {
	c.Emit(Returned{lines})
	return entity.None{}, nil
}

var (
	Carts = entity.EventSourced("cart", (*Cart).Apply,
		entity.Event[Added]("added"), entity.Event[Ordered]("ordered"), entity.Event[Returned]("returned"))
	AddItem     = entity.Method(Carts, "add", entity.NeedsCaller((*Cart).Add))
	OrderItems  = entity.Method(Carts, "order", (*Cart).Order)
	ReturnItems = entity.Method(Carts, "return", (*Cart).Return)
	Contents    = entity.View(Carts, "contents", func(cart *Cart, _ entity.None) (Cart, error) { return *cart, nil })
)

func cartRoutes(api *gateway.API) {
	gateway.Post(api, "/users/{user}/cart/{item}", Carts, AddItem, gateway.FromPath("item"))
	gateway.Get(api, "/users/{user}/cart", Carts, Contents, gateway.Reauthorize())
}
