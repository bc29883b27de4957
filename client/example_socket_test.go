package client_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"time"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

func ExampleOpen() {
	// The service, which is usually another program.
	counters := entity.Stored[int]("counter")
	added := entity.Push[int](counters, "added")
	add := entity.Method(counters, "add", func(sum *int, c entity.Ctx, n int) (int, error) {
		*sum += n
		added(c, n)
		return *sum, nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	joined, err := counters.In(sandbox)
	if err != nil {
		panic(err)
	}
	api := gateway.New(gateway.AllowAll)
	gateway.Socket(api, "/counters/{id}/live", joined, []entity.Operation[int]{add, added}, gateway.CallRate(20, time.Second))
	server := httptest.NewServer(api)
	defer server.Close()
	c, heard := client.New(server.URL), make(chan int, 1)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	socket := client.Open(ctx, c, "/counters/visits/live", client.OnPush("added", func(_ *client.Socket, n int) { heard <- n }))
	sum, err := client.Call[int](ctx, socket, "add", 5)
	fmt.Println(sum, err, <-heard)
	// Output: 5 <nil> 5
}
