//go:build full || acceptance

package deploytest_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/workflow"
)

// A release joins its declarations, and returns what its users do in one deployment. That returns an
// error if it notices harm.
type release func(*troupe.Node) func(*history) error

// A history has what the users have done so far. Deployments are a day apart.
type history struct {
	ctx    context.Context
	counts map[string]int
}

// errWrong marks harm that the application does not notice.
var errWrong = errors.New("a wrong value")

const day = 24 * time.Hour

// count records that a counter has been raised, and compares it with the application's value.
func (h *history) count(name string, got int) error {
	h.counts[name]++
	if got != h.counts[name] {
		return fmt.Errorf("%w: %s is %d, want %d", errWrong, name, got, h.counts[name])
	}
	return nil
}

// counters are the values that one call has raised by 1.
type counters = map[string]int

func counting[S any](typ *entity.Type[S], raise func(*S, entity.Ctx) counters) release {
	op := entity.Method(typ, "raise", func(s *S, c entity.Ctx, _ int) (counters, error) { return raise(s, c), nil })
	return func(n *troupe.Node) func(*history) error {
		client, err := typ.Join(n)
		if err != nil {
			return func(*history) error { return err }
		}
		return func(h *history) (harm error) {
			for range 3 { // so that a snapshot of every second event sometimes has an event after it
				values, err := op(h.ctx, client, "a", 0)
				harm = errors.Join(harm, err)
				for name, value := range values {
					harm = errors.Join(harm, h.count(name, value))
				}
			}
			return harm
		}
	}
}

func raised(n *int) int {
	*n++
	return *n
}

func stored[S any](raise func(*S) counters, options ...entity.Option) release {
	return counting(entity.Stored[S]("item", options...), func(s *S, _ entity.Ctx) counters { return raise(s) })
}

func sourced[S any](apply func(*S, any), event any, read func(*S) int, options ...entity.Option) release {
	return counting(entity.EventSourced("item", apply, options...), func(s *S, c entity.Ctx) counters {
		c.Emit(event)
		return counters{"n": read(s)}
	})
}

// mailing declares a method with its aliases. With sends, it stores a message that is due during the next deployment.
func mailing(sends bool, names ...string) release {
	typ := entity.Stored[int]("item")
	read := entity.View(typ, "read", func(n *int, _ int) (int, error) { return *n, nil })
	op := entity.Method(typ, names[0], func(n *int, _ entity.Ctx, _ int) (int, error) { return raised(n), nil }).Alias(names[1:]...)
	return func(n *troupe.Node) func(*history) error {
		client := must(typ.Join(n))
		return func(h *history) error {
			if got := must(read(h.ctx, client, "a", 0)); got != h.counts["sent"] {
				return fmt.Errorf("%d of %d messages have arrived", got, h.counts["sent"])
			}
			if !sends {
				return nil
			}
			h.counts["sent"]++
			return op.SendAt(h.ctx, client, "a", time.Now().Add(day), 0)
		}
	}
}

func nothing(*troupe.Node) func(*history) error { return func(*history) error { return nil } }

// indexed declares indexes with constant keys. It stores an entity, and finds all of them in the index used, if any.
func indexed(used string, keys map[string]string) release {
	typ := entity.Stored[int]("item")
	op := entity.Method(typ, "raise", func(n *int, _ entity.Ctx, _ int) (int, error) { return raised(n), nil })
	indexes := map[string]*entity.Index[int, int]{}
	for name, key := range keys {
		indexes[name] = entity.NewIndex(typ, name, func(*int) ([]entity.IndexKey, int) { return []entity.IndexKey{{key}}, 0 })
	}
	return func(n *troupe.Node) func(*history) error {
		client := must(typ.Join(n))
		return func(h *history) error {
			must(op(h.ctx, client, fmt.Sprint(h.counts["entities"]), 0))
			if used == "" {
				h.counts["entities"]++
				return nil
			}
			found := 0
			for e, err := range indexes[used].Find(h.ctx, client, entity.IndexQuery{Prefix: entity.IndexKey{keys[used]}}) {
				must(e, err)
				found++
			}
			return h.count("entities", found)
		}
	}
}

// projected changes an entity. Unless seen is nil, a projection counts the changes in it.
func projected(seen *atomic.Int64) release {
	typ := entity.Stored[int]("item", entity.Changes())
	op := entity.Method(typ, "raise", func(n *int, _ entity.Ctx, _ int) (int, error) { return raised(n), nil })
	return func(n *troupe.Node) func(*history) error {
		client := must(typ.Join(n))
		if seen == nil {
			return func(h *history) error { return h.count("n", must(op(h.ctx, client, "a", 0))) }
		}
		p := must(projection.Join(n, client, projection.Config{Name: "seen", Handler: projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
			for _, e := range events {
				seen.CompareAndSwap(e.Seq-1, e.Seq)
			}
			return nil
		}, nil)}))
		return func(h *history) error {
			must(op(h.ctx, client, "a", 0))
			must(0, p.CatchUp(h.ctx))
			return h.count("n", int(seen.Load()))
		}
	}
}

// split moves the counter to another type. With movesBack, its last call does what precedes a rollback.
func split(movesBack bool) release {
	type user struct {
		N     int
		Moved bool
	}
	users, cards := entity.Stored[user]("item"), entity.Stored[int]("card")
	add := entity.Method(cards, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	move := entity.Transaction(users, "move", func(u *user, c entity.Ctx, keep int) (int, error) {
		moved := u.N - keep
		*u = user{keep, keep == 0}
		return add(c, cards.On(c), c.ID(), moved)
	})
	return func(n *troupe.Node) func(*history) error {
		user, card := must(users.Join(n)), must(cards.Join(n))
		return func(h *history) error {
			must(move(h.ctx, user, "a", 0))
			sum := must(add(h.ctx, card, "a", 1))
			if movesBack {
				must(move(h.ctx, user, "a", sum))
			}
			return h.count("n", sum)
		}
	}
}

// charging has a workflow whose runs last for a day. Those from version addsFrom on begin with a further step.
func charging(addsFrom int, options ...workflow.Option) *workflow.Workflow[int, int] {
	return workflow.New("charge", func(w workflow.Ctx, days int) (int, error) {
		step := func(context.Context) (int, error) { return int(executed.Add(1)), nil }
		if w.Version() >= addsFrom {
			must(workflow.Step(w, "authorize", step))
		}
		must(workflow.Step(w, "begin", step))
		return 0, workflow.Sleep(w, "charge", time.Duration(days)*day)
	}, options...)
}

var executed atomic.Int64 // steps

// running expects the last deployment's run to have ended, and starts another.
func running(w *workflow.Workflow[int, int]) release {
	return func(n *troupe.Node) func(*history) error {
		runs := must(w.Join(n))
		return func(h *history) error {
			if last := h.counts["runs"]; last > 0 {
				if run := must(runs.Status(h.ctx, fmt.Sprint(last))); run.Status != workflow.Succeeded {
					return fmt.Errorf("the run is %s: %s", run.Status, run.Error)
				}
			}
			h.counts["runs"]++
			return runs.Start(h.ctx, fmt.Sprint(h.counts["runs"]), 1)
		}
	}
}

// tasking starts a task that fails for a day.
func tasking() release {
	typ, task := entity.Stored[int]("item"), entity.NewTask[time.Time, int]("mail", entity.RetryFor(entity.Forever))
	done := entity.Method(typ, "done", func(n *int, _ entity.Ctx, _ entity.Result[int]) (int, error) { return raised(n), nil })
	begin := counting(typ, func(n *int, c entity.Ctx) counters {
		entity.Start(c, task, time.Now().Add(day), done)
		return nil
	})
	return func(n *troupe.Node) func(*history) error {
		must(entity.Join(context.Background(), n, entity.Sharding{}, task.Using(func(_ context.Context, due time.Time) (int, error) {
			if time.Now().Before(due) {
				return 0, entity.RetryAfter(day, errors.New("too early"))
			}
			return 0, nil
		})))
		return begin(n)
	}
}
