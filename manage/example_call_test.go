package manage_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
)

func ExampleHandler_call() {
	node, err := troupe.Start(context.Background(), troupe.Config{Name: "shop", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	counters := entity.InMemory[int]("counter")
	entity.Method(counters, "add", func(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil })
	if _, err := counters.Join(node); err != nil {
		panic(err)
	}
	const token = "0123456789abcdef"
	handler, err := manage.Handler(node, manage.Options{Token: token, AllowCalls: true, RequireToken: true})
	if err != nil {
		panic(err)
	}

	// troupe call counter visits add 5
	request := httptest.NewRequest(http.MethodPost, "/call?type=counter&id=visits&method=add", strings.NewReader("5"))
	request.Header.Set("Authorization", "Bearer "+token)
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, request)
	fmt.Print(response.Body)
	// Output: {"outcome":"succeeded","result":5}
}
