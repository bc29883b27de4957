package gateway_test

import (
	"context"
	"errors"
	"net"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

type Cart struct{ Items map[string]int }

type Line struct {
	Item     string `json:"item"`
	Quantity int    `json:"quantity" jsonschema:"minimum=1"`
}

var (
	Carts  = entity.Stored[Cart]("cart")
	Adjust = entity.Method(Carts, "adjust", func(cart *Cart, _ entity.Ctx, line Line) (entity.None, error) {
		if cart.Items == nil {
			cart.Items = map[string]int{}
		}
		cart.Items[line.Item] = line.Quantity
		return entity.None{}, nil
	})
	Remove = entity.Method(Carts, "remove", func(cart *Cart, _ entity.Ctx, item string) (entity.None, error) {
		delete(cart.Items, item)
		return entity.None{}, nil
	})
	Items = entity.View(Carts, "items", func(cart *Cart, _ entity.None) (map[string]int, error) { return cart.Items, nil })
)

func ExampleFromPath() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()

	api := gateway.New(gateway.AllowAll)
	gateway.Get(api, "/carts/{id}", Carts, Items)
	gateway.Put(api, "/carts/{id}/items/{item}", Carts, Adjust, gateway.FromPath("item"))
	gateway.Delete(api, "/carts/{id}/items/{item}", Carts, Remove, gateway.FromPath("item"))

	_, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Carts, api)
	check(err)
	serve(api, "PUT", "/carts/ann/items/tea", `{"quantity":2}`)
	serve(api, "PUT", "/carts/ann/items/milk", `{"quantity":1}`)
	serve(api, "DELETE", "/carts/ann/items/milk", "")
	serve(api, "GET", "/carts/ann", "")
	// Output:
	// 200 {}
	// 200 {}
	// 200 {}
	// 200 {"tea":2}
}

type Network struct {
	Range string `json:"range" jsonschema:"format=cidr"`
}

func (n Network) Validate() error {
	if _, _, err := net.ParseCIDR(n.Range); err != nil {
		return errors.New("the range is not in CIDR notation")
	}
	return nil
}

// The gateway does not know the format cidr, so Validate checks it.
func ExampleUnchecked() {
	firewalls := entity.Stored[[]Network]("firewall")
	allow := entity.Method(firewalls, "allow", func(all *[]Network, _ entity.Ctx, n Network) (int, error) {
		*all = append(*all, n)
		return len(*all), nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	client, err := firewalls.In(sandbox)
	check(err)

	api := gateway.New(gateway.AllowAll)
	gateway.Post(api, "/firewalls/{id}/allow", client, allow, gateway.Unchecked("Network.Range"))

	serve(api, "POST", "/firewalls/office/allow", `{"range":"192.0.2.0/24"}`)
	serve(api, "POST", "/firewalls/office/allow", `{"range":"all"}`)
	// Output:
	// 200 1
	// 422 {"title":"Unprocessable Entity","status":422,"code":"rejected","detail":"the range is not in CIDR notation"}
}
