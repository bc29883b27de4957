package dad_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/examples/dadbot/audit"
	"github.com/troupe-go/troupe/examples/dadbot/dad"
)

func ExampleGenerator() {
	ctx, jokes := context.Background(), make(chan string, 1)
	config := dad.Config{
		Quiet: time.Millisecond,
		Generate: func(_ context.Context, batch []dad.Said, _ []string) (string, error) {
			return "Hi " + batch[0].Text + ", I am Dad.", nil // or ask a language model
		},
		Record: func(e audit.Event) {
			if e.Event == audit.Joke {
				jokes <- e.Text
			}
		},
	}
	system := actor.NewSystem(actor.Config{})
	defer func() { _ = system.Stop(ctx) }()
	ref, err := actor.Spawn(system, "kitchen", config.States())
	if err != nil {
		panic(err)
	}
	if err := ref.Tell(ctx, dad.Said{ID: "1", From: "Ann", Text: "hungry"}); err != nil {
		panic(err)
	}
	fmt.Println(<-jokes)
	// Output: Hi hungry, I am Dad.
}
