package actor_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/actor"
)

type nap struct {
	length time.Duration
	reply  actor.Reply[string]
}

func (m nap) WithReply(r actor.Reply[string]) nap { m.reply = r; return m }

func napper(*actor.Ctx[nap]) (actor.Behavior[nap], error) {
	return func(c *actor.Ctx[nap], m nap) error {
		time.AfterFunc(m.length, func() { _ = m.reply.Send(c, "awake") })
		return nil
	}, nil
}

func ExampleAskWithin() {
	ctx, system := context.Background(), actor.NewSystem(actor.Config{})
	defer func() { _ = system.Stop(ctx) }()
	ref, err := actor.Spawn(system, "napper", napper)
	if err != nil {
		panic(err)
	}
	_, err = actor.AskWithin(ctx, ref, nap{length: time.Hour}, time.Millisecond)
	fmt.Println(errors.Is(err, context.DeadlineExceeded))
	// Output: true
}

// Successive asks share a timer, so each must end at its own time whatever came before.
func TestAskWithinEndsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		system := actor.NewSystem(actor.Config{})
		defer func() { _ = system.Stop(t.Context()) }()
		ref, _ := actor.Spawn(system, "napper", napper)
		times := []time.Duration{time.Millisecond, 3 * time.Second, 25 * time.Second, time.Hour}
		for i := range 256 {
			length, timeout, limit := times[i%4], times[i/4%4]+1, times[i/16%4]+2
			if _, err := actor.AskWithin(t.Context(), ref, nap{length: 1}, times[i/64]); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			began := time.Now()
			_, err := actor.AskWithin(ctx, ref, nap{length: length}, timeout)
			cancel()
			if took := time.Since(began); took != min(length, timeout, limit) || errors.Is(err, context.DeadlineExceeded) == (took == length) {
				t.Fatalf("reply after %v, timeout %v, context %v: took %v with %v", length, timeout, limit, took, err)
			}
			if _, err := actor.Ask(t.Context(), ref, nap{length: time.Minute}); err != nil {
				t.Fatalf("an ask without a timeout: %v", err)
			}
		}
		if _, err := actor.AskWithin(t.Context(), ref, nap{length: 1}, math.MaxInt64); err != nil {
			t.Error(err)
		}
		if _, err := actor.AskWithin(t.Context(), ref, nap{}, 0); actor.FateOf(err) != actor.NotHandled || strings.Contains(err.Error(), "queued") {
			t.Errorf("a zero timeout: %v", err)
		}
	})
}
