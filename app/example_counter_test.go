package app_test

import (
	"context"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

// The program must also import a store, such as store/sqlite.
func ExampleMain_counter() {
	counters := entity.Stored[int]("counter")
	add := entity.Method(counters, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	app.Main(app.Service{Name: "counter", Start: func(_ context.Context, n *app.Node) (http.Handler, error) {
		client, err := counters.Join(n.Node, n.Sharding)
		if err != nil {
			return nil, err
		}
		api := gateway.New(gateway.AllowAll)
		gateway.Post(api, "/counters/{id}", client, add)
		return api, nil
	}})
}
