package txn

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/txn/locks"
	"github.com/troupe-go/troupe/store"
)

// A Transaction is one message to its initiator, which may take several executions. Only one runs at a time.
type Transaction struct {
	service *Service
	own     Key
	name    string
	meter   *observe.Meter
	entity  Entity

	// The mutex of the current execution guards these.
	plan    locks.Plan
	owners  map[Key]troupe.ID
	aborted error // why the last commit was not applied
}

// Begin starts a transaction of an entity. Until it has its own lock, the entity lets others have that.
func (s *Service) Begin(own Key, method string, e Entity) *Transaction {
	name := method + " of " + describe(own)
	return &Transaction{service: s, own: own, name: name, meter: s.observed.Meter(own.Type), entity: e, plan: locks.NewPlan(own), owners: map[Key]troupe.ID{}}
}

// Execute takes the locks that earlier executions have needed. The caller must call Release.
func (t *Transaction) Execute(deadline time.Time) *Execution {
	x := &Execution{of: t, id: rand.Text(), writes: map[Key]*store.Write{}, limit: deadline}
	t.service.executions.Store(x.id, x)
	keys := t.plan.Begin()
	switch {
	case t.aborted != nil:
		x.fail(&setback{giveWay, t.own, fmt.Sprint("its commit has failed: ", t.aborted)})
	case t.plan.Known() > 2*maxEntities:
		x.fail(&setback{giveWay, t.own, "each execution needs other entities"})
	default:
		t.meter.Executions.Add(1)
		t.lockAll(x, keys)
	}
	x.startClock()
	x.Scope = newScope(t.own, x.limit, x.call)
	return x
}

func (t *Transaction) lockAll(x *Execution, keys []Key) {
	locked := false
	defer func() {
		if !locked { // the entity has panicked
			x.Release()
		}
	}()
	for i := 0; i < len(keys) && x.failure == nil; i++ {
		if keys[i] == t.own {
			t.lockOwn(x)
		} else {
			t.lockOther(x, keys[i])
		}
	}
	locked = true
}

func (t *Transaction) lockOwn(x *Execution) {
	manager, began := t.service.Locks, time.Now()
	t.plan.Take(t.own)
	l, refused := manager.admit(address{}, &request{Execution: x.id, Key: t.own, Lock: &lockRequest{Name: t.name, InOrder: true, Patient: true}})
	if refused != nil {
		x.fail(refused.Setback)
		return
	}
	x.own = l
	granted := manager.serveUntil(t.own, l, initiator{t.entity, x})
	if !granted {
		x.fail(&setback{giveWay, t.own, manager.holderOf(t.own)})
	}
	if x.ctx != nil {
		x.waited += time.Since(began)
	}
}

func (t *Transaction) lockOther(x *Execution, k Key) {
	x.startClock()
	q, _ := x.prepare(k, t.owners[k], nil)
	q.done = x.ctx.Done()
	if x.own == nil {
		var stop func()
		q.interrupt, stop = t.service.Locks.watch(t.own)
		q.meanwhile = func() { t.service.Locks.serveUntil(t.own, nil, initiator{t.entity, x}) }
		defer stop()
	}
	began := time.Now()
	r := t.service.link.ask(q)
	if r == nil {
		r = refusal(giveWay, k, context.Cause(x.ctx).Error())
	}
	x.waited += time.Since(began)
	x.fail(r.Setback)
}

// An initiator is an entity that serves other transactions while its own execution takes the lower locks.
type initiator struct {
	Entity
	execution *Execution
}

// Sync gives up those locks if it takes long, because it may be waiting for a call to one of their entities.
func (i initiator) Sync() {
	hasAskedOthers := i.execution.ctx != nil
	if hasAskedOthers {
		defer i.execution.giveWayAfter(maxLockWait)()
	}
	i.Entity.Sync()
}

// giveWayAfter releases the other entities after d, unless stop is called first. Until stop has returned, the
// initiator must not use the execution.
func (x *Execution) giveWayAfter(d time.Duration) (stop func()) {
	released := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		defer close(released)
		x.fail(&setback{giveWay, x.of.own, busyReason})
		x.releaseOthers(engine.Outcome{Verdict: engine.Aborted}, nil)
		x.cancel()
	})
	return func() {
		inTime := timer.Stop()
		if !inTime {
			<-released
		}
	}
}
