package topic_test

import (
	"context"
	"fmt"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/topic"
	"github.com/troupe-go/troupe/troupetest"
)

func Example() {
	type Price struct {
		Item  string
		Cents int
	}
	cluster, err := troupetest.Start(2, func(node *troupe.Node) (*topic.Topic[Price], error) {
		return topic.Open[Price](node, "prices")
	})
	if err != nil {
		panic(err)
	}
	defer cluster.Close()
	ctx := context.Background()

	sub, err := cluster.App(1).Subscribe(ctx)
	if err != nil {
		panic(err)
	}
	defer sub.Close()

	if err := cluster.App(0).Publish(Price{"tea", 250}); err != nil {
		panic(err)
	}
	fmt.Println(sub.Next(ctx))
	// Output: {tea 250} <nil>
}
