package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
)

// A desk has open tasks and a request. Each generation uses one of its own.
type desk struct {
	Names   map[entity.TaskID]string
	Results []string
}

var (
	quickly = []entity.Option{entity.Backoff(50*time.Millisecond, 200*time.Millisecond), entity.RetryFor(entity.Forever)}
	errand  = entity.NewTask[effect, int]("errand", quickly...)

	// A hotel counts its bookings, and refuses each until the generation after the one that sent it.
	hotels = entity.Stored[int]("hotel")
	booked = entity.View(hotels, "booked", func(n *int, _ entity.None) (int, error) { return *n, nil })
	book   = entity.Method(hotels, "book", func(n *int, _ entity.Ctx, from int) (int, error) {
		if from == *generation {
			return 0, entity.ErrTemporary
		}
		*n++
		return *generation, nil
	})

	deskType = entity.Stored[desk]("desk")
	results  = entity.View(deskType, "results", func(d *desk, _ entity.None) ([]string, error) {
		return slices.Sorted(slices.Values(d.Results)), nil
	})
	done = entity.Method(deskType, "done", func(d *desk, _ entity.Ctx, r entity.Result[int]) (entity.None, error) {
		d.Results = append(d.Results, fmt.Sprint(d.Names[r.Task], " ", r.Value, " ", r.Err))
		return entity.None{}, nil
	})
	begin = entity.Method(deskType, "begin", func(d *desk, c entity.Ctx, id string) (entity.None, error) {
		next := *generation + 1
		d.Names = map[entity.TaskID]string{
			entity.Start(c, errand, effect{Name: id + " finished"}, done):                          "finished",
			entity.Start(c, errand, effect{Name: id + " retrying", Until: next}, done):             "retrying",
			entity.Start(c, errand, effect{Name: id + " running", Until: next, Hangs: true}, done): "running",
			entity.Start(c, errand, effect{Name: id + " cancelled", Until: next + 1}, done):        "cancelled",
			entity.Request(c, book, id, *generation, done):                                         "request",
		}
		return entity.None{}, nil
	})
	cancelTask = entity.Method(deskType, "cancel", func(d *desk, c entity.Ctx, name string) (entity.None, error) {
		for id := range d.Names {
			if d.Names[id] == name {
				c.CancelTask(id)
			}
		}
		return entity.None{}, nil
	})
)

type desks struct {
	ctx    context.Context
	client *entity.Client[desk]
	hotels *entity.Client[int]
}

func joinDesks(ctx context.Context, node *troupe.Node) desks {
	check(errand.Join(node, attempt, sharding))
	return desks{ctx: ctx, hotels: must(hotels.Join(node, sharding)), client: must(deskType.Join(node, sharding))}
}

func deskOf(g int) string { return fmt.Sprint("desk-", g) }

func (d desks) awaitResults(id string, want ...string) {
	await(d.ctx, "results of "+id, want, func() any { return must(results(d.ctx, d.client, id, entity.None{})) })
}

func (d desks) begin() {
	id := deskOf(*generation)
	must(begin(actingAs(d.ctx, id), d.client, id, id))
	awaitAttempts(d.ctx, id+" retrying", 2)
	awaitAttempts(d.ctx, id+" running", 1)
	d.awaitResults(id, fmt.Sprint("finished ", *generation, " <nil>"))
}

func (d desks) finish(g int) { must(cancelTask(d.ctx, d.client, deskOf(g), "cancelled")) }

func (d desks) verify(g int) {
	id := deskOf(g)
	result := func(name string, g int) string { return fmt.Sprint(name, " ", g, " <nil>") }
	d.awaitResults(id, result("finished", g), result("request", g+1), result("retrying", g+1), result("running", g+1))
	equal("bookings of "+id, must(booked(d.ctx, d.hotels, id, entity.None{})), 1)
	wantOnce(id + " finished")
	wantRepeatedUnderOneKey(id + " retrying")
	wantRepeatedUnderOneKey(id + " running")
}
