package compat

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
)

func as[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

func is(targets ...error) func(error) bool {
	return func(err error) bool {
		for _, target := range targets {
			if !errors.Is(err, target) {
				return false
			}
		}
		return true
	}
}

func askFailed(fate actor.Fate) func(error) bool {
	return func(err error) bool {
		ask, ok := errors.AsType[*actor.AskError](err)
		return ok && ask.Fate == fate
	}
}

// The API diff cannot see what errors.Is and errors.As find in the error of a call.
func TestErrorIdentities(t *testing.T) {
	const errNo, maxFrame = entity.Error("no"), 4 << 20
	typ := entity.Stored[[]byte]("thing", entity.Attempts(1), entity.Backlog(2))
	do := entity.Method(typ, "do", func(state *[]byte, c entity.Ctx, what []byte) (int, error) {
		switch string(what) {
		case "reject":
			return 0, errNo
		case "wrap":
			return 0, fmt.Errorf("sorry: %w", errNo)
		case "panic":
			panic(errNo)
		case "grow":
			*state = make([]byte, driver.MaxValue)
		case "sleep":
			time.Sleep(2 * time.Second)
		}
		return 0, nil
	})
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		cluster := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[[]byte], error) { return typ.Join(n) },
			func(_ int, c *troupe.Config) { c.Store, c.MaxFrame = db, maxFrame })
		for node := range cluster.Size() { // one is the entity's host
			ctx, client := t.Context(), cluster.App(node).WithTimeout(time.Second)
			call := func(ctx context.Context, id, what string) error {
				_, err := do(ctx, client, id, []byte(what))
				time.Sleep(2 * time.Second)
				return err
			}
			callDurable := func(what string) error {
				_, err := do.CallDurable(ctx, client, "a", []byte(what))
				time.Sleep(2 * time.Second)
				return err
			}
			overflow := func() (err error) {
				for i := 0; i < 10 && err == nil; i++ {
					err = do.SendDurable(ctx, client, fmt.Sprint("full", node), []byte("sleep"))
				}
				return err
			}
			check(t, call(entity.WithKey(ctx, "k"), "a", ""))
			huge, bare := string(make([]byte, maxFrame)), func(err error) bool { return err == errNo } //nolint:errorlint // programs may compare
			for name, tt := range map[string]struct {
				err  error
				want []func(error) bool
			}{
				"oversized ask":     {call(ctx, "a", huge), []func(error) bool{as[*transport.TooLargeError], is(transport.ErrTooLarge), askFailed(actor.NotHandled)}},
				"oversized tell":    {do.Tell(ctx, client, "a", []byte(huge)), []func(error) bool{as[*transport.TooLargeError], is(transport.ErrTooLarge)}},
				"oversized message": {callDurable(huge), []func(error) bool{is(store.ErrBadArgument)}},
				"oversized state":   {call(ctx, "a", "grow"), []func(error) bool{is(persist.ErrTooLarge)}},
				"empty ID":          {call(ctx, "", ""), []func(error) bool{is(shard.ErrNoID), askFailed(actor.NotHandled)}},
				"rejection":         {call(ctx, "a", "reject"), []func(error) bool{bare}},
				"durable rejection": {callDurable("reject"), []func(error) bool{bare}},
				"wrapped rejection": {call(ctx, "a", "wrap"), []func(error) bool{is(errNo), as[entity.Error]}},
				"panic":             {call(ctx, "a", "panic"), []func(error) bool{askFailed(actor.Handled)}},
				"timeout":           {call(ctx, "a", "sleep"), []func(error) bool{is(context.DeadlineExceeded), askFailed(actor.Unknown)}},
				"reused key":        {call(entity.WithKey(ctx, "k"), "a", "other"), []func(error) bool{is(entity.ErrKeyReused)}},
				"pending":           {callDurable("sleep"), []func(error) bool{is(deliver.ErrPending, context.DeadlineExceeded)}},
				"dead letter":       {callDurable("panic"), []func(error) bool{is(deliver.ErrDeadLetter)}},
				"full inbox":        {overflow(), []func(error) bool{is(deliver.ErrBacklog)}},
			} {
				for i, matches := range tt.want {
					if !matches(tt.err) {
						t.Errorf("%s through node %d: check %d fails for %.300v", name, node, i, tt.err)
					}
				}
			}
		}
		time.Sleep(time.Minute) // lets the sleeping methods end
	})
}
