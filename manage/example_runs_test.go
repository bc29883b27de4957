package manage_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// The dashboard's list of runs comes from this route, which a script can use too.
func ExampleHandler_failedRuns() {
	ctx := context.Background()
	node, err := troupe.Start(ctx, troupe.Config{Store: store.NewMemory(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	orders, err := workflow.New("checkout", func(w workflow.Ctx, problem string) (bool, error) {
		return false, fmt.Errorf("%s: %s", w.ID(), problem)
	}).Join(node)
	if err != nil {
		panic(err)
	}
	for i, problem := range []string{"no carrier", "card declined", "no carrier"} {
		id := fmt.Sprint("order-", i+1)
		if err := orders.Start(ctx, id, problem); err != nil {
			panic(err)
		}
		_, _ = orders.Result(ctx, id) // waits for the failure
	}
	handler, err := manage.Handler(node, manage.Options{})
	if err != nil {
		panic(err)
	}

	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequest("GET", "/workflows/checkout/runs?status=failed&since=1h&error=carrier", nil))
	var page struct{ Runs []struct{ ID, Cause string } }
	if err := json.NewDecoder(response.Body).Decode(&page); err != nil {
		panic(err)
	}
	fmt.Println(page.Runs)
	// Output: [{order-3 *: no carrier} {order-1 *: no carrier}]
}
