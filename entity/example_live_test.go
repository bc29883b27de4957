package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

type Member string

func (m Member) CallerName() string { return string(m) }

type Lobby struct{ Members []Member }

var (
	Lobbies = entity.InMemory[Lobby]("lobby", entity.KeepOnMove())
	Greeted = entity.Push[string](Lobbies, "greeted")
	Greet   = entity.Method(Lobbies, "greet", func(l *Lobby, c entity.Ctx, text string) (entity.None, error) {
		Greeted(c, fmt.Sprint(text, " to ", l.Members))
		return entity.None{}, nil
	})
)

func init() {
	entity.OnPresence(Lobbies, func(l *Lobby, _ entity.Ctx, present []Member) error {
		l.Members = present
		return nil
	})
}

func ExamplePush() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Lobbies)
	if err != nil {
		panic(err)
	}
	ctx, err = entity.WithCaller(ctx, Member("ann"))
	if err != nil {
		panic(err)
	}
	for chunk, err := range Greeted.Listen(ctx, Lobbies, "main") {
		if chunk.Reset { // the first chunk: ann is on the list now
			_, err = Greet(ctx, Lobbies, "main", "hello")
		}
		if err != nil {
			panic(err)
		}
		if !chunk.Reset {
			fmt.Println(chunk.Value)
			break
		}
	}
	// Output: hello to [ann]
}
