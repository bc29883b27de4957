package entity_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

type Worker struct {
	Email, Office string
	Floor         int
}

func (e *Worker) Save(_ entity.Ctx, next Worker) (entity.None, error) {
	*e = next
	return entity.None{}, nil
}

func ExampleNewIndex() {
	Workers := entity.Stored[Worker]("worker")
	Save := entity.Method(Workers, "save", (*Worker).Save)
	ByOffice := entity.NewIndex(Workers, "office", func(e *Worker) ([]entity.IndexKey, string) {
		return []entity.IndexKey{{e.Office, e.Floor}}, e.Email
	})
	entity.NewIndex(Workers, "email", func(e *Worker) ([]entity.IndexKey, entity.None) {
		return []entity.IndexKey{{e.Email}}, entity.None{}
	}).Unique()

	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	workers := ok(Workers.In(sandbox))
	ok(Save(ctx, workers, "ann", Worker{"ann@example.com", "Oslo", 10}))
	ok(Save(ctx, workers, "bob", Worker{"bob@example.com", "Oslo", 9}))
	ok(Save(ctx, workers, "cy", Worker{"cy@example.com", "Lima", 1}))

	_, err := Save(ctx, workers, "dee", Worker{"ann@example.com", "Oslo", 1})
	fmt.Println(errors.Is(err, entity.ErrDuplicate))

	for e, err := range ByOffice.Find(ctx, workers, entity.IndexQuery{Prefix: entity.IndexKey{"Oslo"}}) {
		fmt.Println(e.ID, e.Value, err)
	}
	// Output:
	// true
	// bob bob@example.com <nil>
	// ann ann@example.com <nil>
}
