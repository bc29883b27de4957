package app_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/app"
)

func ExampleNode_Go() {
	n, _, stop, err := app.Embed(context.Background(), app.Service{}, "-store", "none", "-listen", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	records := make(chan string) // stands for a broker
	n.Go("consumer", func(ctx context.Context) error {
		for {
			select {
			case r := <-records:
				fmt.Println("consumed", r)
			case <-ctx.Done():
				fmt.Println("stopped")
				return nil
			}
		}
	})
	records <- "payment-17"
	fmt.Println(stop())
	// Output:
	// consumed payment-17
	// stopped
	// <nil>
}
