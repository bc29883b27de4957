package gateway_test

import (
	"context"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

type Top struct {
	Limit int `json:"limit" jsonschema:"minimum=1"`
}

func ExampleQuery() {
	bestsellers := map[string][]string{"oslo": {"tea", "milk", "jam"}} // stands for a table of your own
	top := func(_ context.Context, shop string, q Top) ([]string, error) {
		items, found := bestsellers[shop]
		if !found {
			return nil, entity.Error("no such shop")
		}
		return items[:min(q.Limit, len(items))], nil
	}
	api := gateway.New(gateway.AllowAll)
	gateway.Query(api, "/shops/{shop}/bestsellers", top)

	serve(api, "GET", "/shops/oslo/bestsellers?limit=2", "")
	serve(api, "GET", "/shops/lima/bestsellers?limit=2", "")
	// Output:
	// 200 ["tea","milk"]
	// 422 {"title":"Unprocessable Entity","status":422,"code":"rejected","detail":"no such shop"}
}
