package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"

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

	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Workers))
	ok(Save(ctx, Workers, "ann", Worker{"ann@example.com", "Oslo", 10}))
	ok(Save(ctx, Workers, "bob", Worker{"bob@example.com", "Oslo", 9}))
	ok(Save(ctx, Workers, "cy", Worker{"cy@example.com", "Lima", 1}))

	_, err := Save(ctx, Workers, "dee", Worker{"ann@example.com", "Oslo", 1})
	fmt.Println(errors.Is(err, entity.ErrDuplicate))

	topFloorFirst := entity.IndexQuery{Prefix: entity.IndexKey{"Oslo"}, Reverse: true}
	for e, err := range ByOffice.Find(ctx, Workers, topFloorFirst) {
		fmt.Println(e.ID, e.Value, err)
	}
	// Output:
	// true
	// ann ann@example.com <nil>
	// bob bob@example.com <nil>
}

func ExampleIndex_Hashed() {
	secret := []byte("from your key management")
	Workers := entity.Stored[Worker]("worker")
	Save := entity.Method(Workers, "save", (*Worker).Save)
	ByEmail := entity.NewIndex(Workers, "email", func(e *Worker) ([]entity.IndexKey, entity.None) {
		return []entity.IndexKey{{e.Email}}, entity.None{}
	}).Unique().Hashed(secret)

	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	workers := ok(Workers.In(sandbox))
	ok(Save(ctx, workers, "ann", Worker{Email: "ann@example.com"}))
	for e, err := range ByEmail.Find(ctx, workers, entity.IndexQuery{Prefix: entity.IndexKey{"ann@example.com"}}) {
		fmt.Println(e.ID, err)
	}
	// Output: ann <nil>
}

func ExampleIndexQuery_strict() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	Workers := entity.Stored[Worker]("worker")
	Save := entity.Method(Workers, "save", (*Worker).Save)
	workers := ok(Workers.In(sandbox))
	ok(Save(ctx, workers, "ann", Worker{Office: "Oslo"}))
	ok(Save(ctx, workers, "bob", Worker{Office: strings.Repeat("too long ", 100)}))

	sandbox.Restart() // the next release adds an index
	Workers = entity.Stored[Worker]("worker")
	ByOffice := entity.NewIndex(Workers, "office", func(e *Worker) ([]entity.IndexKey, string) {
		return []entity.IndexKey{{e.Office}}, e.Email
	})
	for e, err := range ByOffice.Find(ctx, ok(Workers.In(sandbox)), entity.IndexQuery{Strict: true}) {
		fmt.Printf("%q %v\n", e.ID, err)
	}
	// Output:
	// "ann" <nil>
	// "" entity: the index is incomplete: index "office" of worker leaves out 1 entity; see "troupe indexes"
}
