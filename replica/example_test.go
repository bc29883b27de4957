package replica_test

import (
	"context"
	"fmt"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/troupetest"
)

func Example() {
	cluster, err := troupetest.Start(3, func(node *troupe.Node) (*replica.Key[crdt.GCounter], error) {
		return replica.Open[crdt.GCounter](node, "hits")
	})
	if err != nil {
		panic(err)
	}
	defer cluster.Close()
	ctx := context.Background()

	for i := range 3 {
		hits := cluster.App(i)
		err := hits.Update(ctx, replica.Majority, func(w *crdt.Writer, c crdt.GCounter) crdt.GCounter {
			return c.Add(w, 1)
		})
		if err != nil {
			panic(err)
		}
	}
	total, err := cluster.App(0).Get(ctx, replica.Majority)
	fmt.Println(total.Value(), err)
	// Output: 3 <nil>
}

func ExampleKey_Subscribe() {
	cluster, err := troupetest.Start(2, func(node *troupe.Node) (*replica.Key[crdt.Flag], error) {
		return replica.Open[crdt.Flag](node, "launched")
	})
	if err != nil {
		panic(err)
	}
	defer cluster.Close()
	ctx := context.Background()

	err = cluster.App(0).Update(ctx, replica.Local, func(_ *crdt.Writer, f crdt.Flag) crdt.Flag { return f.SwitchOn() })
	if err != nil {
		panic(err)
	}
	for launched, err := range cluster.App(1).Subscribe(ctx) {
		if err != nil || launched.Value() {
			fmt.Println(launched.Value(), err)
			break
		}
	}
	// Output: true <nil>
}
