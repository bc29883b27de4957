package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

type Dad struct {
	Heard   string
	Joking  entity.TaskID
	Replies []string
}

var (
	Dads     = entity.Stored[Dad]("dad")
	Hear     = entity.Method(Dads, "hear", (*Dad).Hear)
	Quiet    = entity.Method(Dads, "quiet", (*Dad).Quiet)
	Joked    = entity.Method(Dads, "joked", (*Dad).Joked)
	Replies  = entity.View(Dads, "replies", func(d *Dad, _ entity.None) ([]string, error) { return d.Replies, nil })
	MakeJoke = entity.NewTask[string, string]("joke", entity.Timeout(time.Minute), entity.Attempts(5))
)

// Hear drops the joke in the making, and waits until the chat is quiet.
func (d *Dad) Hear(c entity.Ctx, text string) (entity.None, error) {
	c.CancelTask(d.Joking)
	d.Heard, d.Joking = text, ""
	Quiet.Remind(c, "quiet", deliver.After(200*time.Millisecond), entity.None{})
	return entity.None{}, nil
}

func (d *Dad) Quiet(c entity.Ctx, _ entity.None) (entity.None, error) {
	d.Joking = entity.Start(c, MakeJoke, d.Heard, Joked)
	return entity.None{}, nil
}

func (d *Dad) Joked(_ entity.Ctx, joke entity.Result[string]) (entity.None, error) {
	d.Joking = ""
	if joke.Err == nil {
		d.Replies = append(d.Replies, joke.Value)
	}
	return entity.None{}, nil
}

// makeJoke stands for a slow call to a language model.
func makeJoke(_ context.Context, heard string) (string, error) {
	return "Hi " + strings.TrimPrefix(heard, "I'm ") + ", I'm Dad!", nil
}

func ExampleStart() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, MakeJoke.Using(makeJoke), Dads))
	ok(Hear(ctx, Dads, "family", "I'm tired"))
	ok(Hear(ctx, Dads, "family", "I'm hungry"))
	for u, err := range Replies.Watch(ctx, Dads, "family", entity.None{}, 0) {
		if err != nil {
			panic(err)
		}
		if n := len(u.Value); n > 0 && strings.Contains(u.Value[n-1], "hungry") {
			fmt.Println(u.Value[n-1])
			break
		}
	}
	// Output: Hi hungry, I'm Dad!
}

type Shelf struct{ Left int }

type Basket struct{ Status string }

const ErrSoldOut = entity.Error("sold out")

var (
	Shelves = entity.Stored[Shelf]("shelf")
	Take    = entity.Method(Shelves, "take", func(s *Shelf, _ entity.Ctx, n int) (int, error) {
		if s.Left < n {
			return 0, ErrSoldOut
		}
		s.Left -= n
		return s.Left, nil
	})

	Baskets = entity.Stored[Basket]("basket")
	Buy     = entity.Method(Baskets, "buy", func(b *Basket, c entity.Ctx, item string) (entity.TaskID, error) {
		return entity.Request(c, Take, item, 1, Taken), nil
	})
	Taken = entity.Method(Baskets, "taken", func(b *Basket, _ entity.Ctx, r entity.Result[int]) (entity.None, error) {
		if b.Status = "reserved"; errors.Is(r.Err, ErrSoldOut) {
			b.Status = "sold out"
		} else if r.Err != nil {
			b.Status = "failed"
		}
		return entity.None{}, nil
	})
	Status = entity.View(Baskets, "status", func(b *Basket, _ entity.None) (string, error) { return b.Status, nil })
)

func ExampleRequest() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ok(Shelves.In(sandbox))
	baskets, ctx := ok(Baskets.In(sandbox)), context.Background()
	ok(Buy(ctx, baskets, "ann", "lamp"))
	for u, err := range Status.Watch(ctx, baskets, "ann", entity.None{}, 0) {
		if err != nil || u.Value != "" {
			fmt.Println(u.Value, err)
			break
		}
	}
	// Output: sold out <nil>
}

type Prices map[string]int

type Quote struct{ Cents int }

var (
	Quotes  = entity.Stored[Quote]("quote")
	AddItem = entity.Method(Quotes, "add", func(q *Quote, c entity.Ctx, item string) (int, error) {
		q.Cents += entity.Get[Prices](c)[item]
		return q.Cents, nil
	})
)

func ExampleProvide() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	entity.Provide(sandbox, Prices{"lamp": 1999}) // on a node: entity.Provide(node, ...)
	quotes := ok(Quotes.In(sandbox))
	fmt.Println(AddItem(context.Background(), quotes, "q1", "lamp"))
	// Output: 1999 <nil>
}

type Room struct{ Messages int }

var (
	Rooms = entity.EventSourced("room", func(r *Room, _ any) { r.Messages++ }, entity.Event[string]("said"))
	Say   = entity.Method(Rooms, "say", func(_ *Room, c entity.Ctx, text string) (entity.None, error) {
		c.Emit(text)
		return entity.None{}, nil
	})
	Count = entity.View(Rooms, "count", func(r *Room, _ entity.None) (int, error) { return r.Messages, nil })
)

func ExampleViewOp_Watch() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Rooms))
	for u, err := range Count.Watch(ctx, Rooms, "lobby", entity.None{}, 0) {
		fmt.Println(u.Seq, u.Value, err)
		if u.Value == 2 {
			break
		}
		ok(Say(ctx, Rooms, "lobby", "hello"))
	}
	// Output:
	// 0 0 <nil>
	// 1 1 <nil>
	// 2 2 <nil>
}

func Example_follow() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(context.Background(), sandbox, entity.Sharding{}, Rooms))
	ok(Say(ctx, Rooms, "lobby", "seen before"))
	go func() {
		ok(Say(ctx, Rooms, "lobby", "hello"))
		_, _ = Say(ctx, Rooms, "lobby", "bye")
	}()
	const lastSeen = 1
	for e, err := range projection.Follow(ctx, Rooms, "lobby", lastSeen) {
		fmt.Println(e.Seq, e.Value, err)
		if e.Value == "bye" {
			break
		}
	}
	// Output:
	// 2 hello <nil>
	// 3 bye <nil>
}

func TestDadOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		flaky := MakeJoke.Using(func(ctx context.Context, heard string) (string, error) {
			if entity.TaskAttempt(ctx) < 5 {
				return "", errors.New("503")
			}
			return makeJoke(ctx, heard)
		})
		ctx := ok(entity.Join(t.Context(), sandbox, entity.Sharding{}, flaky, Dads))
		if _, err := Hear(ctx, Dads, "family", "I'm late"); err != nil {
			t.Fatal(err)
		}
		sandbox.Restart()       // only what was stored is left
		time.Sleep(time.Minute) // takes no real time
		if got, err := Replies(ctx, Dads, "family", entity.None{}); len(got) != 1 {
			t.Errorf("replies: %q, %v; dead letters: %v", got, err, sandbox.DeadLetters())
		}
	})
}

func joinDads(node *troupe.Node) (*entity.Client[Dad], error) {
	if err := MakeJoke.Join(node, makeJoke); err != nil {
		return nil, err
	}
	return Dads.Join(node)
}

func TestDadSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		cluster := troupetest.New(t, 3, joinDads, func(_ int, cfg *troupe.Config) { cfg.Store = db })
		if _, err := Hear(t.Context(), cluster.App(0), "family", "I'm back"); err != nil {
			t.Fatal(err)
		}
		host := cluster.Index(cluster.App(0).Region().Why(t.Context(), "family").Home)
		cluster.Kill(host)
		time.Sleep(time.Minute)
		if got, err := Replies(t.Context(), cluster.App((host+1)%3), "family", entity.None{}); len(got) != 1 {
			t.Errorf("replies: %q, %v", got, err)
		}
	})
}
