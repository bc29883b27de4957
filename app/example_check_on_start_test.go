package app_test

import (
	"context"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
)

// Each new build of this service checks itself before it joins the cluster, and exits after a finding.
func ExampleConfig_checkOnStart() {
	carts := entity.Stored[[]string]("cart")
	app.Main(app.Service{
		Name: "shop",
		Configure: func(c *app.Config) error {
			c.CheckOnStart = true
			return nil
		},
		Start: func(_ context.Context, n *app.Node) (http.Handler, error) {
			_, err := carts.Join(n.Node, n.Sharding)
			return nil, err
		},
	})
}
