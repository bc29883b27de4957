package entity_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

// A large service builds an index in one deployment, and makes it unique in the next, so that no sign-up waits for
// the build. Duplicates from before stay until you change them.
func ExampleIndex_Unique_later() {
	ctx, db := context.Background(), store.NewMemory()
	deploy := func(unique bool, newUsers ...string) error {
		users := entity.Stored[string]("user")
		signUp := entity.Method(users, "sign-up", func(stored *string, _ entity.Ctx, email string) (entity.None, error) {
			*stored = email
			return entity.None{}, nil
		})
		byEmail := entity.NewIndex(users, "email", func(email *string) ([]entity.IndexKey, entity.None) {
			return []entity.IndexKey{{*email}}, entity.None{}
		})
		if unique {
			byEmail.Unique()
		}

		node, err := troupe.Start(ctx, troupe.Config{Store: db})
		if err != nil {
			return err
		}
		defer node.Kill()
		client, err := users.Join(node)
		if err != nil {
			return err
		}
		for _, id := range newUsers {
			_, err := signUp(ctx, client, id, "family@example.com")
			fmt.Println(id, "is refused:", errors.Is(err, entity.ErrDuplicate))
		}
		for e, err := range byEmail.Find(ctx, client, entity.IndexQuery{}) { // waits for the first build
			fmt.Println("found", e.ID, err)
		}
		return node.Leave(ctx)
	}
	if err := deploy(false, "ann", "bob"); err != nil {
		panic(err)
	}
	if err := deploy(true, "cy"); err != nil {
		panic(err)
	}
	// Output:
	// ann is refused: false
	// bob is refused: false
	// found ann <nil>
	// found bob <nil>
	// cy is refused: true
	// found ann <nil>
	// found bob <nil>
}
