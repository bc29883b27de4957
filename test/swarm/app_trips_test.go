package swarm

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/workflow"
)

const (
	tripSignals   = 3
	signalTimeout = 2 * time.Second
)

// A trip is the plan of a run without branches. The run logs all that it does in a tally of its own,
// so its exact order can be checked. It books its legs, takes signals, and ends.
type trip struct {
	id      string
	at      time.Duration
	node    int
	legs    []leg
	gaps    [tripSignals]time.Duration // before each signal
	end     workflow.Status            // Stalled means that it fails, and that a compensation then stalls it
	stopsAt time.Duration              // when an operator cancels or terminates it

	accepted []time.Time // when each signal was acknowledged
}

// A leg is a step with a compensation. Each attempt of the step returns another number.
type leg struct {
	kind    string // "step", "sql" or "refused sql"
	takes   time.Duration
	fails   int  // attempts
	finally bool // the compensation also follows a success
}

func (a *app) joinTrips() (err error) {
	// A node may start while the store is down, and SQL steps need it to join.
	a.await(a.faultsEnd()+settleTimeout, time.Second, func() bool {
		if a.on["sql"] {
			err = sqlstep.Join(a.ctx, a.node, a.bookings)
		}
		return err == nil || a.conn.Dead.Load()
	})
	if err != nil {
		return err
	}
	_, sharding := a.shardings()
	a.tripRuns, err = workflow.New("trip", a.travel, workflow.StepDefaults(entity.Backoff(100*time.Millisecond, time.Second))).Join(a.node, sharding)
	return err
}

func (a *app) travel(w workflow.Ctx, in RunInput) (none Reply, err error) {
	t := a.trips[in.From]
	var numbers []int
	w.Finally("report", func(w workflow.Ctx) error { return a.logStep(w, t, "end", numbers) })
	for i, l := range t.legs {
		number, err := a.bookLeg(w, t, i)
		if err != nil && !errors.Is(err, errRefused) {
			return none, err
		}
		numbers = append(numbers, number)
		if err := a.logStep(w, t, fmt.Sprint("booked ", i), number); err != nil {
			return none, err
		}
		register := w.OnFailure
		if l.finally {
			register = w.Finally
		}
		register(fmt.Sprint("undo ", i), func(w workflow.Ctx) error { return a.undoLeg(w, t, i, number) })
	}
	err = a.takeSignals(w, t)
	switch {
	case err != nil, t.end == workflow.Succeeded:
	case t.end == workflow.Cancelled, t.end == workflow.Terminated:
		err = workflow.Sleep(w, "until it is stopped", time.Hour)
	default:
		_, err = workflow.Step(w, "fail", func(context.Context) (int, error) { return 0, errRefused })
	}
	return none, err
}

func (a *app) logStep(w workflow.Ctx, t *trip, name string, value any) error {
	_, err := workflow.Call(w, name, a.mark, t.id, Mark{Entry: fmt.Sprint(name, ": ", value)})
	return err
}

func (a *app) bookLeg(w workflow.Ctx, t *trip, i int) (int, error) {
	l, name := t.legs[i], fmt.Sprint("leg ", i)
	finish := func(ctx context.Context) error {
		a.checkAttempt(t, i, entity.TaskKey(ctx))
		time.Sleep(l.takes)
		if err := a.misbehave(ctx, legFunction); err != nil {
			return err
		}
		if entity.TaskAttempt(ctx) <= l.fails {
			return errors.New("planned")
		} else if l.kind == "refused sql" {
			return errRefused
		}
		return nil
	}
	if l.kind == "step" {
		return workflow.Step(w, name, func(ctx context.Context) (int, error) { return int(a.clock.Add(1)), finish(ctx) })
	}
	return sqlstep.Do(w, name, func(ctx context.Context, tx *sql.Tx) (int, error) {
		number := int(a.clock.Add(1))
		if _, err := tx.ExecContext(ctx, `INSERT INTO bookings VALUES (?, ?)`, t.id, number); err != nil {
			return 0, err
		}
		return number, finish(ctx)
	})
}

// checkAttempt checks that a step has one key, which no other has, and that a stored step is not executed again.
func (a *app) checkAttempt(t *trip, i int, key string) {
	step := fmt.Sprintf("leg %d of %s", i, t.id)
	var earlierKey, earlierStep string
	a.locked(func() {
		earlierKey, earlierStep = a.notes[step], a.notes[key]
		a.notes[step], a.notes[key] = key, step
	})
	if earlierKey+earlierStep != "" && (earlierKey != key || earlierStep != step) {
		a.failf("key: %s has %q after %q, and that was the key of %q", step, key, earlierKey, earlierStep)
	}
	if logged := a.outdated(t.id, i); logged && !a.mayBeReplaced() { // a former owner may lag
		a.failf("twice: %s is executed after its result was stored", step)
	}
}

func (a *app) undoLeg(w workflow.Ctx, t *trip, i, number int) error {
	if err := a.logStep(w, t, fmt.Sprint("undoing ", i), number); err != nil {
		return err
	}
	_, err := workflow.Step(w, fmt.Sprint("refund ", i), func(ctx context.Context) (int, error) {
		if t.end == workflow.Stalled && i == 1 && !a.mended.Load() {
			return 0, errRefused
		}
		if err := a.misbehave(ctx, compensation); err != nil {
			return 0, err
		}
		return 0, sleep(ctx, t.legs[i].takes)
	})
	if err != nil {
		return err
	}
	return a.logStep(w, t, fmt.Sprint("undone ", i), number)
}

// takeSignals stops at the first timeout, and logs the earliest time at which that may have been due.
func (a *app) takeSignals(w workflow.Ctx, t *trip) error {
	for i := range tripSignals {
		due := workflow.Now(w, fmt.Sprint("before ", i)).Add(signalTimeout)
		value, err := a.signal.Wait(w, fmt.Sprint("wait ", i), signalTimeout)
		if errors.Is(err, workflow.ErrTimeout) {
			a.checkDue("the timeout of "+t.id, due.UnixMicro())
			return a.logStep(w, t, fmt.Sprint("timeout ", i), due.UnixMicro())
		}
		if err == nil {
			err = a.logStep(w, t, fmt.Sprint("signal ", i), value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkDue checks that something does not happen before a time, which is in microseconds.
func (a *app) checkDue(what string, due int64) {
	if early := time.Until(time.UnixMicro(due)); early > 0 {
		a.failf("early: %s comes %v before it is due", what, early)
	}
}
