package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

// No two stays in a room overlap, even if they are booked at the same moment on different nodes.
func ExampleStrictFind() {
	type Stay struct{ Room, From, To int }
	stays := entity.Stored[Stay]("stay", entity.StrictFind())
	byEnd := entity.NewIndex(stays, "end", func(s *Stay) ([]entity.IndexKey, int) { return []entity.IndexKey{{s.Room, s.To}}, s.From })
	book := entity.Transaction(stays, "book", func(s *Stay, c entity.Ctx, wanted Stay) (bool, error) {
		for other, err := range byEnd.Find(c, stays, entity.IndexQuery{Prefix: entity.IndexKey{wanted.Room}, From: wanted.From + 1}) {
			if err != nil || other.Value < wanted.To {
				return false, err
			}
		}
		*s = wanted
		return true, nil
	})

	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	client := ok(stays.In(sandbox))
	fmt.Println(book(ctx, client, "ann", Stay{Room: 7, From: 1, To: 4}))
	fmt.Println(book(ctx, client, "bob", Stay{Room: 7, From: 3, To: 5}))
	fmt.Println(book(ctx, client, "bob", Stay{Room: 7, From: 4, To: 5}))
	// Output:
	// true <nil>
	// false <nil>
	// true <nil>
}
