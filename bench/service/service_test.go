package service

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/workflow"
)

type (
	Account struct{ Cents int }
	Paid    struct{ Cents int }
)

// A kind is an entity type with its operations.
type kind struct {
	*entity.Type[Account]
	deposit  entity.Op[Account, int, int]
	remind   entity.Op[Account, time.Time, none]
	transfer entity.Op[Account, string, int]
	balance  entity.ViewOp[Account, none, int]
}

// A shape is the size of the service.
type shape struct {
	types, workflows int
	shards           int  // of an entity type; 0 is the default
	ring             bool // a ring places the shards of the entity types
	indexed          bool // the index alone
	extras           bool // the index, the projection and the limit
}

var realistic = shape{types: 15, workflows: 5, extras: true}

type service struct {
	shape
	kinds    []*kind
	flows    []*workflow.Workflow[time.Duration, none]
	limit    *entity.Limit
	wealth   *entity.Index[Account, none]
	audit    entity.Op[Account, none, none] // a transaction that reads that index
	deposits atomic.Int64
	working  atomic.Int64 // first steps that are running
	keys     atomic.Int64
}

// newService declares the types and workflows. With extras, the first type has an index, the third
// has a projection, and the first step of each workflow needs a permit.
func newService(sh shape) *service {
	s := &service{shape: sh, limit: entity.NewLimit("partner", entity.Total(200))}
	for i := range sh.types {
		s.kinds = append(s.kinds, s.newKind(i))
	}
	if sh.extras || sh.indexed {
		s.wealth = entity.NewIndex(s.kinds[0].Type, "wealth", func(a *Account) ([]entity.IndexKey, none) {
			return []entity.IndexKey{{a.Cents / 10}}, none{}
		})
		s.audit = entity.Transaction(s.kinds[0].Type, "audit", func(a *Account, c entity.Ctx, _ none) (none, error) {
			a.Cents ^= 1
			for _, err := range s.wealth.Find(c, s.kinds[0].On(c), entity.IndexQuery{Prefix: entity.IndexKey{1000}}) {
				return none{}, err
			}
			return none{}, nil
		})
	}
	for i := range sh.workflows {
		s.flows = append(s.flows, s.newFlow(i))
	}
	return s
}

// newKind declares an entity type. Every third one is event-sourced.
func (s *service) newKind(i int) *kind {
	name := fmt.Sprint("type", i)
	k := &kind{Type: entity.Stored[Account](name)}
	add := func(a *Account, _ entity.Ctx, n int) { a.Cents += n }
	if i%3 == 2 {
		apply := func(a *Account, e any) { a.Cents += e.(Paid).Cents }
		k.Type = entity.EventSourced(name, apply, entity.Event[Paid]("paid"))
		add = func(_ *Account, c entity.Ctx, n int) { c.Emit(Paid{n}) }
	}
	k.deposit = entity.Method(k.Type, "deposit", func(a *Account, c entity.Ctx, n int) (int, error) {
		add(a, c, n)
		s.deposits.Add(1)
		return a.Cents, nil
	})
	k.remind = entity.Method(k.Type, "remind", func(a *Account, c entity.Ctx, at time.Time) (none, error) {
		add(a, c, 1)
		k.deposit.Remind(c, "due", deliver.At(at), 1)
		return none{}, nil
	})
	k.transfer = entity.Transaction(k.Type, "transfer", func(a *Account, c entity.Ctx, to string) (int, error) {
		add(a, c, -1)
		other := s.kinds[(i+1)%len(s.kinds)]
		return other.deposit(c, other.On(c), to, 1)
	})
	k.balance = entity.View(k.Type, "balance", func(a *Account, _ none) (int, error) { return a.Cents, nil })
	return k
}

// newFlow declares a workflow of two steps and a call. Its input is the duration of the first step.
func (s *service) newFlow(i int) *workflow.Workflow[time.Duration, none] {
	return workflow.New(fmt.Sprint("flow", i), func(f workflow.Ctx, takes time.Duration) (none, error) {
		options := []entity.Option{entity.Timeout(takes + time.Minute)}
		if s.extras {
			options = append(options, s.limit.For(""))
		}
		_, err := workflow.Step(f, "prepare", func(c context.Context) (none, error) {
			s.working.Add(1)
			defer s.working.Add(-1)
			return none{}, work(c, takes)
		}, options...)
		if err != nil {
			return none{}, err
		}
		if _, err := workflow.Call(f, "charge", s.kinds[i%len(s.kinds)].deposit, f.ID(), 1); err != nil {
			return none{}, err
		}
		return workflow.Step(f, "ship", func(context.Context) (none, error) { return none{}, nil })
	})
}

// work passes time as a call to another service does.
func work(c context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-c.Done():
		return c.Err()
	}
}

type node struct {
	*troupe.Node
	db       store.Store
	links    transport.Endpoint
	entities []*entity.Client[Account]
	runs     []*workflow.Runs[time.Duration, none]
	calls    atomic.Int64 // that have not returned
}

func (s *service) join(n *node, observe func(shard.Event)) (err error) {
	sharding := entity.Sharding{Shards: s.shards, Observe: observe}
	if s.ring {
		sharding.Ring = new(shard.Ring)
	}
	for _, k := range s.kinds {
		c, failure := k.Join(n.Node, sharding)
		n.entities, err = append(n.entities, c), errors.Join(err, failure)
	}
	if s.extras && err == nil {
		ignore := projection.AtLeastOnce(func(context.Context, []projection.Event) error { return nil }, nil)
		_, err = projection.Join(n.Node, n.entities[2], projection.Config{Name: "sums", Handler: ignore})
		err = errors.Join(err, s.limit.Join(n.Node))
	}
	for _, f := range s.flows {
		r, failure := f.Join(n.Node)
		n.runs, err = append(n.runs, r), errors.Join(err, failure)
	}
	return err
}

// An operation goes to the entity or run with a number. Consecutive numbers have different types.
type operation func(n *node, i int) error

func (s *service) keyed() context.Context { return entity.WithKey(bg, fmt.Sprint("k", s.keys.Add(1))) }
func (s *service) id(i int) string        { return fmt.Sprint("e", i/s.types) }
func errorOf[R any](_ R, err error) error { return err }

func (s *service) command(n *node, i int) error {
	return errorOf(s.kinds[i%s.types].deposit(s.keyed(), n.entities[i%s.types], s.id(i), 1))
}

func (s *service) view(n *node, i int) error {
	if _, err := s.kinds[i%s.types].balance(bg, n.entities[i%s.types], s.id(i), none{}); !errors.Is(err, entity.ErrNotFound) {
		return err
	}
	return nil
}

func (s *service) transaction(n *node, i int) error {
	return errorOf(s.kinds[i%s.types].transfer(s.keyed(), n.entities[i%s.types], s.id(i), fmt.Sprint("e", i/s.types^1)))
}

func (s *service) reminder(n *node, i int, at time.Time) error {
	return errorOf(s.kinds[i%s.types].remind(s.keyed(), n.entities[i%s.types], s.id(i), at))
}

func (s *service) finishedRun(n *node, i int) error {
	runs, id := n.runs[i%s.workflows], fmt.Sprint("r", s.keys.Add(1))
	if err := runs.Start(bg, id, 0); err != nil {
		return err
	}
	c, cancel := context.WithTimeout(bg, 30*time.Second)
	defer cancel()
	return errorOf(runs.Result(c, id))
}

// mixed is 70 % commands and 15 % views, and 5 % each of transactions, reminders and runs.
func (s *service) mixed(n *node, i int) error {
	switch rand.N(20) {
	case 0:
		return s.transaction(n, i)
	case 1:
		return s.reminder(n, i, time.Now().Add(4*time.Second))
	case 2:
		return s.finishedRun(n, i)
	case 3, 4, 5:
		return s.view(n, i)
	}
	return s.command(n, i)
}
