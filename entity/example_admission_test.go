package entity_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func ExampleOnConnect() {
	tables := entity.InMemory[Lobby]("table", entity.KeepTimers()) // a move keeps the timers below
	told := entity.Push[string](tables, "told")
	dismiss := entity.Method(tables, "dismiss", func(_ *Lobby, c entity.Ctx, id entity.ConnectionID) (entity.None, error) {
		c.Disconnect(id, entity.Error("your time is up"))
		return entity.None{}, nil
	})
	entity.OnConnect(tables, func(_ *Lobby, c entity.Ctx, m Member) error {
		if m == "eve" {
			return entity.Error("members only")
		}
		told.To(c, "welcome", m.CallerName())
		return nil
	})
	entity.OnPresence(tables, func(_ *Lobby, c entity.Ctx, _ []Member) error {
		for _, id := range c.Connections() {
			dismiss.After(c, string(id), time.Millisecond, id)
		}
		return nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	client := ok(tables.In(sandbox))

	for _, m := range []Member{"eve", "ann"} {
		for chunk, err := range told.Listen(ok(entity.WithCaller(context.Background(), m)), client, "main") {
			if err != nil {
				fmt.Println(m, "is out:", err)
			} else if !chunk.Reset {
				fmt.Println(m, "hears:", chunk.Value)
			}
		}
	}
	// Output:
	// eve is out: members only
	// ann hears: welcome
	// ann is out: your time is up
}

func ExampleBatchJoins() {
	halls := entity.InMemory[Lobby]("hall", entity.BatchJoins())
	counted := entity.Push[int](halls, "counted")
	entity.OnConnect(halls, func(_ *Lobby, c entity.Ctx, _ Member) error {
		if len(c.Connections()) >= 500 { // the presence function may not have had all of them yet
			return entity.Error("the hall is full")
		}
		return nil
	})
	entity.OnPresence(halls, func(_ *Lobby, c entity.Ctx, present []Member) error {
		counted(c, len(present))
		return nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()

	for chunk, err := range counted.Listen(context.Background(), ok(halls.In(sandbox)), "main") {
		if !chunk.Reset {
			fmt.Println(ok(chunk, err).Value, "present")
			break
		}
	}
	// Output: 1 present
}
