package projection_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
)

// A projection that sends mails is added to a type with history.
func ExampleConfig() {
	users := entity.EventSourced("user", func(address *string, e any) { *address = e.(string) }, entity.Event[string]("registered"))
	register := entity.Method(users, "register", func(_ *string, c entity.Ctx, address string) (entity.None, error) {
		c.Emit(address)
		return entity.None{}, nil
	})
	sendMails := func(_ context.Context, events []projection.Event) error {
		for _, e := range events {
			fmt.Println("welcome,", e.Value)
		}
		return nil
	}

	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	client := must(users.In(sandbox))
	must(register(ctx, client, "ann", "ann@example.com"))

	config := projection.Config{
		Name: "welcome", Handler: projection.AtLeastOnce(sendMails, nil),
		StartAtEnd: true,        // existing users get no mail
		Gather:     time.Second, // fewer and larger batches
	}
	mails := must(projection.In(sandbox, client, config))
	must(register(ctx, client, "bob", "bob@example.com"))
	fmt.Println(mails.CatchUp(ctx))
	// Output:
	// welcome, bob@example.com
	// <nil>
}
