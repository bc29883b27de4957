package otel_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/manage/otel"
	"github.com/troupe-go/troupe/store"
)

func ExampleInterceptor() {
	spans := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
	config := troupe.Config{Store: store.NewMemory(), Log: slog.New(slog.DiscardHandler)}
	config.Interceptors = []intercept.Interceptor{otel.Interceptor(provider)}
	node, err := troupe.Start(context.Background(), config)
	if err != nil {
		panic(err)
	}
	seats := entity.Stored[string]("seat")
	book := entity.Method(seats, "book", func(holder *string, _ entity.Ctx, name string) (string, error) {
		if *holder != "" {
			return "", entity.Error("taken")
		}
		*holder = name
		return "booked", nil
	})
	client, err := seats.Join(node)
	if err != nil {
		panic(err)
	}
	ctx, request := provider.Tracer("app").Start(context.Background(), "request")
	defer request.End()
	_, _ = book(ctx, client, "1A", "Ann")
	_, _ = book(ctx, client, "1A", "Bob")
	node.Kill()

	var lines []string
	for _, s := range spans.Ended() {
		lines = append(lines, fmt.Sprintf("%s %q", s.Name(), s.Status().Description))
	}
	for _, line := range slices.Sorted(slices.Values(lines)) {
		fmt.Println(line)
	}
	// Output:
	// commit seat/book ""
	// process seat/book ""
	// process seat/book "taken"
	// send seat/book ""
	// send seat/book ""
}
