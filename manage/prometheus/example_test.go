package prometheus_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/manage/prometheus"
)

func ExampleHandler() {
	ctx := context.Background()
	node, err := troupe.Start(ctx, troupe.Config{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	handler, err := manage.Handler(node, manage.Options{Metrics: prometheus.Handler(node)})
	if err != nil {
		panic(err)
	}
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "/metrics", http.NoBody))
	fmt.Println(regexp.MustCompile(`(?m)^troupe_members_unreachable .*`).FindString(response.Body.String()))
	// Output: troupe_members_unreachable 0
}
