package entity_test

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func ExampleClient_Erase() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	show(sandbox, func(s *string) { *s = "ann@example.org" })

	// This release cannot read that state.
	items := release(sandbox, entity.Stored[int]("item", entity.KeepDeadLetters(30*24*time.Hour)))
	fmt.Println(items.Erase(ctx, "lamp"))
	show(sandbox, func(n *int) { *n++ })
	// Output:
	// ann@example.org <nil>
	// <nil>
	// 1 <nil>
}

func ExampleStateAt() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	typ := entity.EventSourced("account", func(sum *int, e any) { *sum += e.(int) }, entity.Event[int]("deposited"))
	deposit := entity.Method(typ, "deposit", func(sum *int, c entity.Ctx, n int) (int, error) {
		c.Emit(n)
		return *sum, nil
	})
	accounts := release(sandbox, typ)
	fmt.Println(deposit(ctx, accounts, "ann", 5))
	fmt.Println(deposit(ctx, accounts, "ann", 7))
	fmt.Println(entity.StateAt(ctx, accounts, "ann", 1))
	// Output:
	// 5 <nil>
	// 12 <nil>
	// 5 <nil>
}

// A user's points move to a type of their own, and back for a rollback.
func Example_splitAType() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	type before struct{ Points int }
	type user struct {
		Points int
		Moved  bool
	}
	show(sandbox, func(u *before) { u.Points = 40 })

	users, cards := entity.Stored[user]("item"), entity.Stored[int]("card")
	add := entity.Method(cards, "add", func(points *int, _ entity.Ctx, n int) (int, error) {
		*points += n
		return *points, nil
	})
	take := entity.Method(cards, "take", func(points *int, c entity.Ctx, _ entity.None) (int, error) {
		c.Delete()
		return *points, nil
	})
	earn := entity.Transaction(users, "earn", func(u *user, c entity.Ctx, n int) (int, error) {
		if u.Moved {
			return add(c, cards, c.ID(), n)
		}
		u.Points += n
		return u.Points, nil
	})
	split := entity.Transaction(users, "split", func(u *user, c entity.Ctx, _ entity.None) (int, error) {
		points := u.Points
		u.Points, u.Moved = 0, true
		return add(c, cards, c.ID(), points)
	})
	merge := entity.Transaction(users, "merge", func(u *user, c entity.Ctx, _ entity.None) (int, error) {
		points, err := take(c, cards, c.ID(), entity.None{})
		u.Points, u.Moved = u.Points+points, false
		return u.Points, err
	})
	release(sandbox, cards)
	client := release(sandbox, users)
	for _, move := range []entity.Op[user, entity.None, int]{split, split, merge, merge} { // a sweep may repeat an item
		if _, err := move(ctx, client, "lamp", entity.None{}); err != nil {
			panic(err)
		}
		fmt.Println(earn(ctx, client, "lamp", 1))
	}
	show(sandbox, func(*before) {}) // rolled back
	// Output:
	// {Points:40} <nil>
	// 41 <nil>
	// 42 <nil>
	// 43 <nil>
	// 44 <nil>
	// {Points:44} <nil>
}
