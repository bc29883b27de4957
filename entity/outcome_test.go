package entity_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

func TestTemporaryFailureStaysTemporaryAtAnyDepth(t *testing.T) {
	for name, translate := range map[string]func(error) error{
		"returned": func(err error) error { return err },
		"as text":  func(err error) error { return errors.New(err.Error()) },
		"replaced": func(error) error { return ErrFunds },
	} {
		bubble(t, name, func(t *testing.T) {
			var broken atomic.Bool
			var next entity.Op[int, int, int]
			typ := entity.Stored[int]("chain")
			next = entity.Method(typ, "next", func(runs *int, c entity.Ctx, depth int) (int, error) {
				if *runs++; depth == 0 && broken.Swap(false) {
					panic("once")
				} else if depth > 0 {
					if _, err := next(entity.Repeatable(c), typ.On(c), fmt.Sprint(depth-1), depth-1); err != nil {
						return 0, translate(err)
					}
				}
				return *runs, nil
			})
			db := store.NewMemory()
			client := troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[int], error) { return typ.Join(n) },
				func(_ int, c *troupe.Config) { c.Store = db }).App(0)

			keyed := entity.WithKey(t.Context(), "k")
			broken.Store(true)
			_, err := next(keyed, client, "top", 4)
			equal(t, entity.OutcomeOf(err), entity.Unknown)
			equal(t, ok(next(keyed, client, "top", 4)), 1)
			broken.Store(true)
			equal(t, ok(next.CallDurable(t.Context(), client, "top", 4)), 2)
		})
	}
}

func TestOutcomes(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		typ, newer := entity.Stored[int]("t", entity.Attempts(1)), entity.Stored[int]("t", entity.Attempts(1))
		method := func(_ *int, c entity.Ctx, what string) (int, error) {
			switch what {
			case "panic":
				panic(what)
			case "wait":
				<-c.Done()
				return 0, c.Err()
			}
			return 0, map[string]error{
				"constant": ErrFunds, "text": io.EOF, "conflict": store.ErrConflict, "nil pointer": (*fs.PathError)(nil),
				"temporary": entity.ErrTemporary, "timeout": context.DeadlineExceeded,
			}[what]
		}
		op, added := entity.Method(typ, "do", method), entity.Method(newer, "added", method)
		entity.Method(newer, "do", method)
		db := storetest.NewFaulty(store.NewMemory())
		var joined atomic.Int64
		cluster := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[int], error) {
			return []*entity.Type[int]{typ, newer}[joined.Add(1)-1].Join(n, entity.Sharding{Shards: 8, RollOut: time.Second})
		}, func(_ int, c *troupe.Config) { c.Store = db })
		client := cluster.App(0).WithTimeout(5 * time.Second)
		time.Sleep(5 * time.Second)

		unhandled := 0
		for i := range 8 { // local and remote entities
			id := fmt.Sprint("e", i)
			for what, want := range map[string]entity.Outcome{
				"": entity.Succeeded, "constant": entity.Rejected, "text": entity.Rejected, "conflict": entity.Rejected, "nil pointer": entity.Rejected,
				"temporary": entity.Unknown, "timeout": entity.Unknown, "wait": entity.Unknown, "panic": entity.Unknown,
			} {
				_, err := op(entity.WithKey(t.Context(), what), client, id, what)
				_, durable := op.CallDurable(t.Context(), client, id, what)
				if err != nil {
					err = fmt.Errorf("wrapped: %w", err)
				}
				if entity.OutcomeOf(err) != want || entity.OutcomeOf(durable) != want {
					t.Errorf("%q: %v (%v) and %v (%v), want %v", what, entity.OutcomeOf(err), err, entity.OutcomeOf(durable), durable, want)
				}
				switch what {
				case "wait":
					contains(t, durable, "t/"+id, "outcome unknown", "stored")
					time.Sleep(entity.DefaultTimeout)
					fallthrough
				case "timeout":
					text := strings.Replace(err.Error(), "no reply sent", "running", 1) // the method may have just returned
					contains(t, text, "t/"+id, "running", "perhaps handled")
				case "nil pointer":
					contains(t, err, "*fs.PathError", "nil pointer")
				}
			}
			if _, err := added(t.Context(), cluster.App(1), id, ""); err != nil {
				unhandled++
				equal(t, errors.Is(err, entity.ErrUnknownMethod), true)
				equal(t, entity.OutcomeOf(err), entity.NotHandled)
			}
		}
		equal(t, unhandled > 0, true)
		_, err := op(t.Context(), client, "a", "constant")
		equal(t, err, error(ErrFunds))
		_, err = op(t.Context(), nil, "a", "")
		equal(t, entity.OutcomeOf(err), entity.NotHandled)

		expired, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		err = op.SendDurable(expired, client, "a", "")
		equal(t, entity.OutcomeOf(err), entity.NotHandled)
		contains(t, err, "t/a", "not handled")

		db.Set(storetest.LoseRequest)
		equal(t, entity.OutcomeOf(op.SendDurable(t.Context(), client, "a", "")), entity.Unknown)
		_, err = op(entity.WithKey(t.Context(), "k"), client, "b", "")
		equal(t, entity.OutcomeOf(err) == entity.Unknown || entity.OutcomeOf(err) == entity.NotHandled, true)
		db.Set(storetest.None)
	})
	for _, err := range []error{store.ErrUnknown, deliver.ErrPending, actor.ErrNoReply, io.EOF} {
		equal(t, entity.OutcomeOf(err), entity.Unknown)
	}
	equal(t, entity.OutcomeOf(deliver.ErrBacklog), entity.NotHandled)
}

func TestSyncKeepsUncommittedStateInside(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		var charged atomic.Int64
		pay := entity.Method(a.typ, "pay", func(s *counter, c entity.Ctx, _ entity.None) (int, error) {
			if err := c.Sync(); err != nil {
				return 0, ErrFunds // stays temporary
			}
			charged.Add(int64(s.Sum))
			return s.Sum, nil
		})
		a.start(1, nil)
		a.expect("", 0, 0)
		a.db.commits.Set(storetest.LoseRequest)
		equal(t, a.add.Tell(t.Context(), a.App(0), "a", 7), nil)
		keyed := entity.WithKey(t.Context(), "k")
		_, err := pay(keyed, a.App(0).WithTimeout(time.Second), "a", entity.None{})
		equal(t, entity.OutcomeOf(err), entity.Unknown)
		equal(t, charged.Load(), 0)
		a.db.commits.Set(storetest.None)
		equal(t, ok(pay(keyed, a.App(0), "a", entity.None{})), 7)
		equal(t, charged.Load(), 7)
	})
}

func TestDeleteEndsTimers(t *testing.T) {
	for _, typ := range []*entity.Type[int]{entity.Stored[int]("stored"), entity.InMemory[int]("memory")} {
		var ticks atomic.Int64
		tick := entity.Method(typ, "tick", func(n *int, _ entity.Ctx, _ entity.None) (int, error) { *n++; return int(ticks.Add(1)), nil })
		do := entity.Method(typ, "do", func(n *int, c entity.Ctx, remove bool) (int, error) {
			tick.Every(c, fmt.Sprint(remove), time.Second, entity.None{})
			if remove {
				c.Delete()
			}
			return *n, nil
		})
		onSite(t, "", func(t *testing.T, s *site) {
			client := deploy(s, typ)
			ok(do(t.Context(), client, "a", false))
			time.Sleep(2500 * time.Millisecond)
			equal(t, ok(do(t.Context(), client, "a", true)), 2)
			time.Sleep(time.Minute)
			equal(t, ticks.Load(), 2)
			equal(t, ok(do(t.Context(), client, "a", true)), 0)
		})
	}
}

func TestErrorsAreClassifiedByTheirWholeTree(t *testing.T) {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	typ := entity.InMemory[int]("tree")
	refuse := entity.Method(typ, "refuse", func(*int, entity.Ctx, int) (int, error) { return 0, errors.New("no") })
	client, err := typ.In(sandbox)
	if err != nil {
		t.Fatal(err)
	}
	cause := errors.New("cause")
	_, rejected := refuse(t.Context(), client, "a", 0)
	_, notHandled := refuse(t.Context(), nil, "a", 0)
	for _, c := range []struct {
		err       error
		outcome   entity.Outcome
		permanent bool
	}{
		{fmt.Errorf("%w: %w", ErrFunds, cause), entity.Rejected, true},
		{errors.Join(cause, fmt.Errorf("pay: %w", errors.Join(cause, ErrFunds))), entity.Rejected, true},
		{errors.Join(ErrFunds, rejected), entity.Rejected, true},
		{errors.Join(ErrFunds, entity.ErrTemporary), entity.Unknown, false},
		{errors.Join(ErrFunds, rejected, entity.ErrTemporary), entity.Unknown, false},
		{errors.Join(rejected, context.DeadlineExceeded), entity.Unknown, false},
		{errors.Join(ErrFunds, notHandled), entity.NotHandled, false},
		{errors.Join(cause, cause), entity.Unknown, false},
	} {
		if outcome, permanent := entity.OutcomeOf(c.err), entity.IsPermanent(c.err); outcome != c.outcome || permanent != c.permanent {
			t.Errorf("%q is %v, and permanent is %v", c.err, outcome, permanent)
		}
	}
}
