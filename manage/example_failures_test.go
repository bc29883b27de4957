package manage_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

func ExampleHandler_failures() {
	ctx := context.Background()
	node, err := troupe.Start(ctx, troupe.Config{Store: store.NewMemory(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	runs, err := workflow.New("welcome", func(w workflow.Ctx, address string) (bool, error) {
		return workflow.Step(w, "greet", func(context.Context) (bool, error) {
			return false, entity.Permanent(fmt.Errorf("no template for %s", address))
		})
	}).Join(node)
	if err != nil {
		panic(err)
	}
	for _, name := range []string{"ann", "bob"} {
		if err := runs.Start(ctx, name, name+"@example.org"); err != nil {
			panic(err)
		}
		_, _ = runs.Result(ctx, name) // waits for the failure
	}
	options := manage.Options{Token: "token-of-the-operators", ReadToken: "token-of-the-support-desk", RequireToken: true}
	handler, err := manage.Handler(node, options)
	if err != nil {
		panic(err)
	}

	request, response := httptest.NewRequest("GET", "/failures", nil), httptest.NewRecorder()
	request.Header.Set("Authorization", "Bearer "+options.ReadToken)
	handler.ServeHTTP(response, request)
	var failures struct {
		Groups []struct {
			Step, Cause string
			Runs        int
		}
	}
	if err := json.NewDecoder(response.Body).Decode(&failures); err != nil {
		panic(err)
	}
	fmt.Printf("%+v\n", failures.Groups)
	// Output: [{Step:greet Cause:no template for * Runs:2}]
}
