//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// TestRandomRestartsAndACancellation restarts generated workflows, and cancels them on their way back. Each step that
// was under way must be finished and compensated once, and no other step may begin.
func TestRandomRestartsAndACancellation(t *testing.T) {
	captureLog(t) // each failed attempt logs a warning
	regained := 0
	for seed := *modelFirstSeed; seed < *modelFirstSeed+*modelSeeds*20; seed++ {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			inLab(t, func(_ *testing.T, l *lab) {
				trip := &randomTrip{lab: l, random: rand.New(rand.NewPCG(uint64(seed), 0)), deploys: seed%2 == 1}
				trip.bookings = map[string]*tripBooking{}
				trip.play()
				regained += trip.verify()
			})
		})
	}
	if regained == 0 {
		t.Error("no cancellation had to get back to a step")
	}
}

// A randomTrip is a generated workflow of bookings, each with a compensation, and the service that takes them.
type randomTrip struct {
	*lab
	random  *rand.Rand
	deploys bool // the process is restarted too

	service   sync.Mutex
	bookings  map[string]*tripBooking
	restarts  int
	cancelled bool
}

type tripBooking struct {
	attempts  int
	underWay  bool
	restarts  int  // of the run, at the latest attempt
	regained  bool // only the cancellation has made the run get back to it
	beganLate bool // after the cancellation
}

// A tripPart is a part of the workflow. Its name is unique in the run.
type tripPart func(w workflow.Ctx, name string) error

func (r *randomTrip) seconds(limit int) time.Duration {
	return time.Duration(1+r.random.IntN(limit)) * time.Second
}

// pause ends between the whole seconds at which steps begin and end.
func (r *randomTrip) pause(limit int) { time.Sleep(r.seconds(limit) + 130*time.Millisecond) }

func (r *randomTrip) sequence(depth int) tripPart {
	parts := make([]tripPart, depth+1+r.random.IntN(2))
	for i := range parts {
		parts[i] = r.part(depth)
	}
	return func(w workflow.Ctx, name string) (err error) {
		for i := 0; i < len(parts) && err == nil; i++ {
			err = parts[i](w, fmt.Sprint(name, ".", i))
		}
		return err
	}
}

func (r *randomTrip) part(depth int) tripPart {
	duration, attempts := r.seconds(8), 1+r.random.IntN(2)
	switch kind := r.random.IntN(9); {
	case kind == 0:
		return func(w workflow.Ctx, name string) error { return workflow.Sleep(w, name, duration) }
	case kind == 1:
		return func(w workflow.Ctx, name string) error {
			if _, err := ping.Wait(w, name, duration); !errors.Is(err, workflow.ErrTimeout) {
				return err
			}
			return nil
		}
	case kind <= 3 && depth > 0:
		left, right := r.sequence(depth-1), r.sequence(depth-1)
		return func(w workflow.Ctx, name string) error {
			beside := workflow.Go(w, func(w workflow.Ctx) (int, error) { return 0, left(w, name+"L") })
			rightErr := right(w, name+"R")
			_, leftErr := beside.Get(w)
			return errors.Join(leftErr, rightErr)
		}
	case kind == 4 && depth > 0:
		item := r.sequence(depth - 1)
		return func(w workflow.Ctx, name string) error {
			_, err := workflow.Each(w, name, []string{"a", "b", "c"}, 2, func(w workflow.Ctx, id string) (int, error) { return 0, item(w, name+id) })
			return err
		}
	}
	return func(w workflow.Ctx, name string) error {
		_, err := workflow.Step(w, name, func(ctx context.Context) (int, error) { return 0, r.book(ctx, name, duration, attempts) })
		if err == nil {
			r.undo(w, "undo "+name)
		}
		return err
	}
}

// book is an attempt of a step that needs a number of them.
func (r *randomTrip) book(ctx context.Context, name string, duration time.Duration, needed int) error {
	b := r.begin(name)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(duration):
	}
	r.service.Lock()
	defer r.service.Unlock()
	if b.attempts%needed != 0 {
		return entity.RetryAfter(duration, entity.ErrTemporary)
	}
	b.underWay = false
	return nil
}

func (r *randomTrip) begin(name string) *tripBooking {
	r.service.Lock()
	defer r.service.Unlock()
	if r.bookings[name] == nil {
		r.bookings[name] = &tripBooking{}
	}
	b := r.bookings[name]
	r.t.Log(time.Now().Format("04:05.000"), "attempt of", name)
	b.beganLate = b.beganLate || r.cancelled && !b.underWay
	b.regained = b.regained || r.cancelled && b.underWay && b.restarts < r.restarts
	b.underWay, b.restarts = true, r.restarts
	b.attempts++
	return b
}

func (r *randomTrip) announce(action string) {
	r.service.Lock()
	defer r.service.Unlock()
	r.t.Log(time.Now().Format("04:05.000"), action)
	r.cancelled = action == "cancel"
	if action == "restart" {
		r.restarts++
	}
}

func (r *randomTrip) play() {
	body := r.sequence(2)
	r.deploy(func(w workflow.Ctx) (string, error) {
		if err := body(w, "trip"); err != nil {
			return "", err
		}
		return "", workflow.Sleep(w, "travel", time.Hour)
	}, workflow.StrictReplay())
	equal(r.t, r.Start(r.t.Context(), "a", none), nil)
	r.pause(40)
	for range 1 + r.random.IntN(3) {
		r.announce("restart")
		ok(r.Restart(r.t.Context(), "a", workflow.FromBeginning()))
		r.pause(15)
		if r.deploys && r.random.IntN(2) == 0 {
			r.announce("deploy")
			r.sandbox.Restart()
			r.pause(3)
		}
	}
	r.announce("cancel")
	equal(r.t, r.Cancel(r.t.Context(), "a"), nil)
	time.Sleep(10 * time.Minute)
}

// verify returns the number of steps that the cancellation had to get back to.
func (r *randomTrip) verify() (regained int) {
	equal(r.t, ok(r.Status(r.t.Context(), "a")).Status, workflow.Cancelled)
	undone := map[string]int{}
	for _, name := range r.executed() {
		undone[name]++
	}
	r.service.Lock()
	defer r.service.Unlock()
	for name, b := range r.bookings {
		count := undone["undo "+name]
		switch {
		case b.underWay:
			r.t.Errorf("%s has begun, and was never finished", name)
		case b.beganLate:
			r.t.Errorf("%s has begun after the cancellation", name)
		case count > 1 || count == 0 && b.restarts == r.restarts:
			r.t.Errorf("%s was undone %d times", name, count)
		case b.regained:
			regained++
		}
	}
	return regained
}
