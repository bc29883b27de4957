package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/workflow"
)

// With -overlap, all generations are started at once. Each joins the cluster of the previous one, which
// then leaves. They tell each other how far they are through the file of effects.

const rovers = 8

var (
	// Each version hosts the workflows that are named after its role.
	role, otherRole = "released", "unreleased"

	// A rover does one step after another, on any node, until a later generation executes it.
	rover = newWorkflow("rover", func(w workflow.Ctx, p plan) (steps int, err error) {
		for g := p.From; g <= p.From && err == nil; steps++ {
			name := fmt.Sprint("step ", steps)
			g, err = workflow.Step(w, name, func(ctx context.Context) (int, error) {
				time.Sleep(100 * time.Millisecond)
				return attempt(ctx, effect{Name: w.ID() + " " + name})
			})
		}
		return steps, err
	})
)

func parentOf(host, childHost string) *workflow.Workflow[plan, int] {
	ward := wardOf(childHost)
	return newWorkflow("parent-"+host, func(w workflow.Ctx, p plan) (int, error) { return workflow.Child(w, "ward", ward, w.ID(), p) })
}

func wardOf(host string) *workflow.Workflow[plan, int] {
	return newWorkflow("ward-"+host, func(w workflow.Ctx, _ plan) (int, error) {
		undo(w, effect{Name: "release on " + role})
		return seat.Wait(w, "seat", decades)
	})
}

func roll(ctx context.Context) {
	g := *generation
	if g%2 == 0 {
		role, otherRole = otherRole, role
	}
	reached := func(stage string, g int) string { return fmt.Sprint("generation ", g, " ", stage) }
	if g > 1 {
		awaitAttempts(ctx, reached("is alone", g-1), 1)
	}
	db := must(open(ctx))
	node := must(troupe.Start(ctx, troupe.Config{Name: "trips", Store: db, Roles: []string{role}}))
	// The shards of rovers move soon after a node has joined, while their runs execute.
	var hosts atomic.Bool
	roving := must(rover.Join(node, entity.Sharding{Shards: 4, RebalanceEvery: 200 * time.Millisecond, Observe: func(e shard.Event) {
		if e.Kind == shard.EntityStarted {
			hosts.Store(true)
		}
	}}))
	families := map[string]runs{}
	for host, other := range map[string]string{role: otherRole, otherRole: role} {
		on := entity.Sharding{Shards: 1, Role: host}
		families[host] = runs{ctx, must(parentOf(host, other).Join(node, on)), must(wardOf(host).Join(node, on))}
	}
	if g > 1 {
		across(families, role, otherRole)
		across(families, otherRole, role)
		await(ctx, "a rover has moved to this node", true, func() any { return hosts.Load() })
		time.Sleep(500 * time.Millisecond) // for steps that execute on one version and are stored by the other
		record(reached("has joined", g), "")
		awaitAttempts(ctx, reached("has left", g-1), 1)
		verifyRovers(ctx, roving, g-1)
		equal("dead letters", must(deliver.DeadLetters(ctx, node, 0, 10)), "[]")
	}
	if !*last {
		for i := range rovers {
			check(roving.Start(ctx, roverID(g, i), plan{From: g}))
		}
		awaitAttempts(ctx, roverID(g, rovers-1)+" step 0", 1)
		record(reached("is alone", g), "")
		awaitAttempts(ctx, reached("has joined", g+1), 1)
	}
	check(node.Leave(ctx))
	record(reached("has left", g), "")
	check(db.Close())
}

// across has one parent cancel its child on the other version, and another get its child's result.
func across(families map[string]runs, host, childHost string) {
	r := runs{families[host].ctx, families[host].trips, families[childHost].legs}
	cancelled, answered := plan{"cancelled on " + host, *generation}, plan{"answered on " + host, *generation}
	for _, p := range []plan{cancelled, answered} {
		check(r.trips.Start(r.ctx, p.id(), p))
	}
	r.awaitStep(r.legs, cancelled.id(), "seat")
	r.awaitStep(r.legs, answered.id(), "seat")
	check(r.trips.Cancel(r.ctx, cancelled.id()))
	check(seat.Send(r.ctx, r.legs, answered.id(), 7))
	equal("result of "+answered.id(), must(r.trips.Result(r.ctx, answered.id())), 7)
	for _, of := range []*workflow.Runs[plan, int]{r.trips, r.legs} {
		_, err := of.Result(r.ctx, cancelled.id())
		status := must(of.Status(r.ctx, cancelled.id())).Status
		equal(of.Name()+" "+cancelled.id(), []any{status, errors.Is(err, workflow.ErrCancelled)}, []any{workflow.Cancelled, true})
	}
	wantOnce(cancelled.id() + " release on " + childHost)
}

func roverID(g, i int) string { return fmt.Sprint("rover-", g, "-", i) }

// verifyRovers allows the repetition of the step that was running when its execution ended.
func verifyRovers(ctx context.Context, roving *workflow.Runs[plan, int], g int) {
	for i := range rovers {
		id, repeats := roverID(g, i), 0
		for n := range must(roving.Result(ctx, id)) {
			keys := keysOf(fmt.Sprint(id, " step ", n))
			repeats += len(keys) - 1
			equal(fmt.Sprint("keys of step ", n, " of ", id), len(slices.Compact(keys)), 1)
		}
		equal("at most one step of "+id+" is repeated", repeats <= 1, true)
	}
}
