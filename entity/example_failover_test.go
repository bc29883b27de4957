package entity_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

func Example_fastFailover() {
	node, err := troupe.Start(context.Background(), troupe.Config{Store: store.NewMemory(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	_, err = entity.InMemory[int]("session").Join(node, entity.Sharding{FastFailover: true})
	fmt.Println(err)
	// Output: <nil>
}
