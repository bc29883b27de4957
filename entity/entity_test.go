package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/troupetest"
)

func allKinds(t *testing.T, f func(*testing.T, *app)) {
	bothKinds(t, f)
	bubble(t, "in memory", func(t *testing.T) {
		a := newApp(t, false)
		a.typ = entity.InMemory[counter]("counter")
		a.add = entity.Method(a.typ, "add", a.change)
		f(t, a)
	})
}

func TestNestedCallsShareTheDeadlineAndRefuseCycles(t *testing.T) {
	allKinds(t, func(t *testing.T, a *app) {
		var visit entity.Op[counter, string, time.Duration]
		visit = entity.Method(a.typ, "visit", func(_ *counter, c entity.Ctx, path string) (time.Duration, error) {
			if deadline, _ := c.Deadline(); path == "" {
				return time.Until(deadline).Round(time.Second), nil
			}
			return visit(entity.Repeatable(c), a.typ.On(c), path[:1], path[1:])
		})
		a.start(3, nil)
		for _, path := range []string{"a", "bcda", "bcb"} {
			_, err := visit(t.Context(), a.App(1), "a", path)
			equal(t, errors.Is(err, entity.ErrCycle), true)
		}
		equal(t, fmt.Sprint(visit(t.Context(), a.App(1), "a", "bcd")), "30s <nil>")
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		equal(t, fmt.Sprint(visit(ctx, a.App(1), "a", "bcd")), "3s <nil>")
	})
}

func TestTimersAndSendsFollowOnlySuccess(t *testing.T) {
	allKinds(t, func(t *testing.T, a *app) {
		stop := entity.Method(a.typ, "stop", func(_ *counter, c entity.Ctx, _ int) (int, error) { c.Cancel("tick"); return 0, nil })
		begin := entity.Method(a.typ, "begin", func(_ *counter, c entity.Ctx, fail bool) (int, error) {
			a.add.Every(c, "tick", time.Second, 1)
			stop.After(c, "stop", 3500*time.Millisecond, 0)
			if err := a.add.Send(c, a.typ.On(c), "a", 100); err != nil || !fail {
				return 0, err
			}
			return 0, ErrFunds
		})
		a.start(2, nil)
		for _, want := range []int{0, 103} {
			_, err := begin(t.Context(), a.App(0), "a", want == 0)
			equal(t, err != nil, want == 0)
			time.Sleep(10 * time.Second)
			a.expect("", 0, want)
		}
	})
}

func TestFailedMethodLeavesStateUnchanged(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		misbehave := entity.Method(a.typ, "misbehave", func(s *counter, c entity.Ctx, how string) (reply []byte, err error) {
			_, err = a.change(s, c, 5)
			switch how {
			case "panic":
				panic(how)
			case "not a declared event":
				c.Emit(1.5)
			case "too large":
				if s.Pad = make([]byte, 2<<20); a.sourced {
					reply = s.Pad
				}
			}
			return reply, err
		})
		a.start(1, nil)
		for i, how := range []string{"panic", "not a declared event", "too large"} {
			_, err := misbehave(t.Context(), a.App(0), "a", how)
			equal(t, strings.Contains(fmt.Sprint(err), how), true)
			a.expect("", 1, i+1)
		}
	})
}

func TestInvalidDeclarationsAreRefusedAtJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := troupetest.New[any](t, 1, nil).Node(0)
		_, err := Wallets.Join(node)
		equal(t, errors.Is(err, persist.ErrNoJournal), true)
		_, err = entity.Stored[struct{ hidden int }]("a").Join(node)
		equal(t, strings.Contains(fmt.Sprint(err), "hidden"), true)
		typ := entity.InMemory[counter]("b")
		entity.Method(typ, "listen", func(*counter, entity.Ctx, chan int) (int, error) { return 0, nil })
		_, err = typ.Join(node)
		equal(t, strings.Contains(fmt.Sprint(err), "listen/argument"), true)
		schema, err := Wallets.Schema()
		equal(t, err == nil && strings.Contains(schema, "Cents") && strings.Contains(schema, "withdraw/result"), true)
	})
}
