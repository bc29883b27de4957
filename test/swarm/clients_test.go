package swarm

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
)

// runningNode returns a running node, beginning with the given one.
func (sim *simulation) runningNode(node int, v2 bool) *app {
	for i := node; ; i++ {
		a := sim.cluster.App(i % sim.nodes)
		if sim.ctx.Err() != nil || sim.cluster.Running(i%sim.nodes) && !a.conn.Dead.Load() && (!v2 || a.version == 2) {
			return a
		}
		if (i-node)%sim.nodes == sim.nodes-1 {
			time.Sleep(250 * time.Millisecond)
		}
	}
}

// retry repeats a request through one node after another, until it has succeeded or is rejected.
func (sim *simulation) retry(node int, timeout time.Duration, v2 bool, request func(context.Context, *app) error) (err error) {
	for try := 0; sim.ctx.Err() == nil; try++ {
		a := sim.runningNode(node+try, v2)
		ctx, cancel := context.WithTimeout(sim.ctx, timeout<<min(try/2, 4))
		err = request(ctx, a)
		cancel()
		if err == nil || entity.OutcomeOf(err) == entity.Rejected {
			return err
		}
		sim.count("retries")
		time.Sleep(time.Duration(min(1+try, 10)) * 100 * time.Millisecond)
	}
	return sim.ctx.Err()
}

// createAccounts creates the accounts, and waits for the indexes.
func (sim *simulation) createAccounts() {
	for at := range accounts {
		err := sim.retry(at, time.Minute, false, func(ctx context.Context, a *app) error {
			k := &a.kinds[at%2]
			_, err := k.do[variant{}](entity.WithKey(ctx, "open"), k.client, idOf(at), Arg{Effect: "open", Mark: true})
			if err == nil && sim.on["unique"] {
				_, err = collect(k.byName.Find(ctx, k.client, entity.IndexQuery{}))
			}
			if err == nil && sim.on["tickets"] {
				_, err = collect(a.bySeat.Find(ctx, a.ticketClient, entity.IndexQuery{}))
			}
			return err
		})
		if err != nil {
			sim.failf("start: %v", err)
		}
	}
}

// perform makes a planned request, and records its outcome.
func (sim *simulation) perform(o *op, clients *sync.WaitGroup) {
	out := &outcome{began: sim.clock.Add(1)}
	sim.locked(func() { sim.outcomes[o] = out })
	flowsOf(o.effect, o.flow, func(f *flow) {
		if f.control != "" {
			clients.Go(func() { sim.operate(f, o.node) })
		} else if sim.on["streams"] {
			sim.background.Go(func() { sim.read(f, o.node) })
		}
	})
	attempt := func(ctx context.Context, a *app) (err error) {
		defer func() { sim.locked(func() { out.err, out.through = err, a }) }()
		began := time.Now()
		sim.locked(func() { out.lastAttempt = began.Truncate(time.Microsecond) })
		err = sim.request(ctx, a, o)
		if entity.OutcomeOf(err) == entity.Unknown {
			sim.locked(func() { out.inDoubt = true })
		}
		took, failed := time.Since(began), err != nil && entity.OutcomeOf(err) != entity.Rejected
		if deadline, _ := ctx.Deadline(); !time.Now().Before(deadline) {
			failed = false
		}
		if (failed || took > 5*time.Second && o.kind != "find") && sim.faultless() && !sim.on["deploy"] {
			sim.background.Go(func() {
				sim.failUnlessStopping(a, "unavailable: without a failure, after %v: %v: %.200v", took, err, o)
			})
		}
		sim.logf("op %s %d %.6v%.6v through %d: %v", o.kind, o.n, o.effect, o.flow, a.index, err)
		return err
	}
	var err error
	if slices.Contains([]string{"call", "send", "durable", "start", "audit"}, o.kind) {
		err = sim.retry(o.node, o.takes, o.effect != nil && o.effect.v2, attempt)
	} else {
		a := sim.runningNode(o.node, o.kind == "find" || o.effect != nil && o.effect.v2)
		ctx, cancel := context.WithTimeout(sim.ctx, o.takes)
		defer cancel()
		err = attempt(ctx, a)
	}
	sim.locked(func() { out.ended, out.is = sim.clock.Add(1), entity.OutcomeOf(err) })
}

// failUnlessStopping reports a problem of a node that is not about to end.
func (sim *simulation) failUnlessStopping(a *app, format string, args ...any) {
	if !sim.await(10*time.Second, time.Second, a.conn.Dead.Load) && sim.ctx.Err() == nil && sim.up(a.index) {
		sim.failf(format, args...)
	}
}

func (sim *simulation) request(ctx context.Context, a *app, o *op) (err error) {
	k, id := &a.kinds[o.n%2], idOf(o.n)
	switch o.kind {
	case "call", "once", "durable":
		call := a.method(o.effect)
		if o.kind != "once" {
			ctx = entity.WithKey(ctx, o.effect.id)
		}
		if o.kind == "durable" {
			call = call.CallDurable
		}
		var r Reply
		r, err = call(ctx, k.client, id, Arg{Effect: o.effect.id})
		if err == nil {
			sim.observe(o.n, r.Pos, o.effect.id, "a reply")
			sim.locked(func() { a.cached[o.n] = max(a.cached[o.n], r.Pos) })
		}
	case "tell":
		send := a.method(o.effect).Tell
		if o.effect.txn { // Tell refuses it
			send = a.method(o.effect).SendDurable
		}
		err = send(ctx, k.client, id, Arg{Effect: o.effect.id})
	case "send":
		err = a.method(o.effect).SendDurable(entity.WithKey(ctx, o.effect.id), k.client, id, Arg{Effect: o.effect.id})
	case "start":
		err = a.runs.Start(ctx, o.flow.id, RunInput{Flow: o.flow.id})
	case "view", "cached":
		err = sim.view(ctx, a, o)
	case "find":
		err = sim.find(ctx, a, o.n%2)
	case "audit":
		err = sim.auditAt(ctx, a, o.n)
	case "say":
		_, err = a.say(ctx, a.rooms, fmt.Sprint("r", o.n%2), entity.None{})
		sim.locked(func() {
			said := &sim.said[o.n%2]
			if err == nil {
				said.sure++
			} else if entity.OutcomeOf(err) == entity.Unknown {
				said.unsure++
			}
		})
	case "book":
		began, call := time.Now(), a.book
		if o.booking.Drop {
			call = a.drop
		}
		_, err = call(ctx, a.ticketClient, o.booking.ID, *o.booking)
		if err == nil && !o.booking.Drop {
			sim.observeTicket(numberOf(o.booking.ID), began)
		}
	case "ticket":
		err = sim.viewTicket(ctx, a, o.n%tickets)
	case "listen", "enter":
		sim.listen(a, o)
	case "watch":
		sim.watch(o)
	}
	return err
}
