// Counter uses only the core packages. test/install/module checks what such a program downloads and links.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

type counter struct{ Sum int }

func (c *counter) add(_ entity.Ctx, n int) (int, error) {
	c.Sum += n
	return c.Sum, nil
}

var (
	counters = entity.Stored[counter]("counter")
	add      = entity.Method(counters, "add", (*counter).add)
)

func main() {
	ctx := context.Background()
	// Nodes that share a SQLite or PostgreSQL store form one cluster.
	node, err := troupe.Start(ctx, troupe.Config{Store: store.NewMemory()})
	if err != nil {
		log.Fatal(err)
	}
	client, err := counters.Join(node)
	if err != nil {
		log.Fatal(err)
	}
	for range 3 {
		fmt.Println(add(ctx, client, "apples", 2))
	}
	if err := node.Leave(ctx); err != nil {
		log.Fatal(err)
	}
}
