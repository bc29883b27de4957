package main

import (
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"sync"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

// serveRooms serves the sockets of a type without an admission function, and prints their URL.
func serveRooms(node *troupe.Node) {
	typ := entity.Stored[int]("room")
	added := entity.Push[int](typ, "added")
	add := entity.Method(typ, "add", func(sum *int, c entity.Ctx, n int) (int, error) {
		*sum += n
		added(c, n)
		return *sum, nil
	})
	sum := entity.View(typ, "sum", func(sum *int, _ entity.None) (int, error) {
		if *sum < 0 {
			return 0, entity.Error("negative")
		}
		return *sum, nil
	})
	api := gateway.New(gateway.AllowAll)
	gateway.Socket(api, "/{id}/live", must(typ.Join(node, entity.Sharding{Shards: 1, RebalanceEvery: -1})), []entity.Operation[int]{add, sum, added})
	fmt.Println(httptest.NewServer(api).URL)
	must(io.Copy(io.Discard, os.Stdin))
}

// callRoom makes ten concurrent calls on a socket, and waits for their pushes.
func callRoom(ctx context.Context, url string) {
	pushes := make(chan int, 10)
	socket := client.Open(ctx, client.New(url), "/a/live", client.OnPush("added", func(_ *client.Socket, n int) { pushes <- n }))
	var calls sync.WaitGroup
	for range cap(pushes) {
		calls.Go(func() {
			must(client.Call[int](ctx, socket, "add", 1))
			<-pushes
		})
	}
	calls.Wait()
}
