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
	app.Main(app.Service{Name: "counter", Start: func(ctx context.Context, n *app.Node) (http.Handler, error) {
		api := gateway.New(gateway.AllowAll)
		gateway.Post(api, "/counters/{id}", counters, add)
		_, err := entity.Join(ctx, n.Node, n.Sharding, counters, api)
		return api, err
	}})
}
