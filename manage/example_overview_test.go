package manage_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage"
)

func ExampleOverview() {
	node, err := troupe.Start(context.Background(), troupe.Config{Name: "shop", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	handler, err := manage.Handler(node, manage.Options{BasePath: "/ops"}) // the dashboard is at /ops/ui/
	if err != nil {
		panic(err)
	}
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/ops/cluster/overview", nil))
	var overview manage.Overview
	err = json.NewDecoder(response.Body).Decode(&overview)
	fmt.Println(overview.Cluster, len(overview.Nodes), err)
	// Output: shop 1 <nil>
}
