package flow_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver/flow"
	"github.com/troupe-go/troupe/store"
)

func Example() {
	ctx := context.Background()
	node := must(troupe.Start(ctx, troupe.Config{Store: store.NewMemory()}))
	defer node.Kill()

	photos := flow.Stream[string]{Name: "photos", WorkPulling: true, Durable: true}
	producer := must(photos.Produce(ctx, node))
	defer producer.Close()
	must(producer.Send(ctx, "cat.jpg"))

	consumer := must(photos.Consume(ctx, node, func(_ context.Context, m flow.Message[string]) error {
		fmt.Println("resizing", m.Value)
		return nil // acknowledges it
	}))
	defer consumer.Close()
	check(producer.Flush(ctx))
	// Output: resizing cat.jpg
}

var squares = flow.Stream[int]{Name: "squares"}

type demand struct{}

func source(node *troupe.Node, count int) actor.Start[demand] {
	return func(c *actor.Ctx[demand]) (actor.Behavior[demand], error) {
		producer, err := squares.Produce(c, node) // ends with the actor
		if err != nil {
			return nil, err
		}
		flow.OnDemand(producer, c.Self(), demand{})
		n := 0
		return func(c *actor.Ctx[demand], _ demand) (err error) {
			if n++; n <= count {
				_, err = producer.Send(c, n*n)
			}
			return err
		}, nil
	}
}

type square = flow.Delivery[int]

func sink(node *troupe.Node, use func(int)) actor.Start[square] {
	return func(c *actor.Ctx[square]) (actor.Behavior[square], error) {
		_, err := squares.Consume(c, node, flow.To(c.Self(), func(d square) square { return d }))
		return func(_ *actor.Ctx[square], d square) error {
			use(d.Value)
			d.Ack()
			return nil
		}, err
	}
}

func Example_actors() {
	node := must(troupe.Start(context.Background(), troupe.Config{}))
	defer node.Kill()
	got := make(chan int)
	must(actor.Spawn(node, "source", source(node, 3)))
	must(actor.Spawn(node, "sink", sink(node, func(n int) { got <- n })))
	fmt.Println(<-got, <-got, <-got)
	// Output: 1 4 9
}

// withTimeout makes a delivery fail, and so be repeated, if it is not acknowledged in time.
func withTimeout[T any](limit time.Duration, handle flow.Handler[T]) flow.Handler[T] {
	return func(ctx context.Context, m flow.Message[T]) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return handle(ctx, m)
	}
}

func ExampleTo_timeout() {
	node := must(troupe.Start(context.Background(), troupe.Config{}))
	defer node.Kill()
	got := make(chan square)
	must(actor.Spawn(node, "source", source(node, 1)))
	must(actor.Spawn(node, "sink", func(c *actor.Ctx[square]) (actor.Behavior[square], error) {
		toSelf := flow.To(c.Self(), func(d square) square { return d })
		_, err := squares.Consume(c, node, withTimeout(100*time.Millisecond, toSelf))
		return func(_ *actor.Ctx[square], d square) error {
			if d.Attempt == 2 { // The first delivery is lost.
				d.Ack()
				got <- d
			}
			return nil
		}, err
	}))
	d := <-got
	fmt.Println("message", d.Seq, "attempt", d.Attempt)
	// Output: message 1 attempt 2
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
