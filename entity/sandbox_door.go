package entity

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
)

// A sandboxDoor starts the entities of one type on demand, and passivates them.
type sandboxDoor struct {
	in   *Sandbox
	host *host
	idle time.Duration
}

type sandboxEntity struct {
	// cell hides an *actor.Cell, which an application's packages would otherwise compile.
	cell interface {
		Deliver(ctx context.Context, id string, m Message) error
		DeliverWith(m Message, r extension.Receipt) error
		IdleSince() time.Time
		Passivate() bool
	}
	delivered func() // lets it start, once it can see its first message
	ended     chan struct{}

	// The Sandbox's mutex guards these.
	idle       *time.Timer // nil if it is never passivated
	passivated bool
}

func (d *sandboxDoor) Describe(id string) string { return d.host.name + "/" + printable.ID(id) }

func (d *sandboxDoor) Locate(id string) (troupe.ID, error) {
	return d.in.node.ID(), shardhook.CheckID(id)
}

// Deliver starts an entity again that was passivated, or that has failed to start before the message came.
func (d *sandboxDoor) Deliver(ctx context.Context, id string, m Message) error {
	for {
		e, err := d.entity(id)
		if err != nil {
			return err
		}
		err = e.cell.Deliver(ctx, id, m)
		e.delivered()
		d.in.mu.Lock()
		current, passivated := d.in.cells[[2]string{d.host.name, id}] == e, e.passivated
		d.in.mu.Unlock()
		if !errors.Is(err, actor.ErrStopped) || current && !passivated {
			return err
		}
		if passivated {
			<-e.ended // within cleanupWithin
		}
	}
}

func (d *sandboxDoor) Offer(id string, m Message, receipt extension.LocalReceipt) bool {
	e, err := d.entity(id)
	if err != nil {
		return false
	}
	defer e.delivered()
	return e.cell.DeliverWith(m, receipt) == nil
}

func (d *sandboxDoor) entity(id string) (*sandboxEntity, error) {
	if err := shardhook.CheckID(id); err != nil {
		return nil, err
	}
	s := d.in
	s.node.activity.Touch()
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.cells[[2]string{d.host.name, id}]; e != nil {
		return e, nil
	}
	return s.doors[d.host.name].(*sandboxDoor).start(id)
}

// start adds an entity that restarts after a panic. If it cannot recover, its waiting calls
// fail with the cause, and the next call tries again. The caller holds the Sandbox's mutex.
func (d *sandboxDoor) start(id string) (e *sandboxEntity, err error) {
	s, key, first := d.in, [2]string{d.host.name, id}, make(chan struct{})
	e = &sandboxEntity{delivered: sync.OnceFunc(func() { close(first) }), ended: make(chan struct{})}
	var failure error
	forget := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if e.idle != nil {
			e.idle.Stop()
		}
		if s.cells[key] == e && (failure != nil || e.passivated) {
			delete(s.cells, key)
		}
	}
	e.cell, err = actor.NewCell(s.system, actor.CellConfig[Message]{
		Name: id, Options: []actor.Option{actor.Restart(-1)},
		Start: func(a *actor.Ctx[Message]) (behavior actor.Behavior[Message], _ error) {
			<-first
			behavior, failure = d.host.start(a)
			if failure != nil {
				forget()
				a.Stop()
			}
			return behavior, nil
		},
		Ended: func(left []actor.Leftover[Message], _ actor.StopReason, err error) {
			d.host.drift.stopped(id)
			forget()
			close(e.ended)
			returnUnhandled(left, cmp.Or(failure, err))
		},
	})
	if err != nil {
		return nil, err
	}
	if d.idle > 0 {
		e.idle = time.AfterFunc(d.idle, func() { d.passivate(id, e) })
	}
	s.cells[key] = e
	return e, nil
}

// passivate spares an entity with watches or connections, whose renewals would keep it active on a node.
func (d *sandboxDoor) passivate(id string, e *sandboxEntity) {
	idle := time.Since(e.cell.IdleSince()) > d.idle && !d.host.waiters.has(id) && !d.host.live.tables.Has(id)
	d.in.mu.Lock()
	defer d.in.mu.Unlock()
	if idle {
		e.passivated = e.cell.Passivate()
	}
	if !wake.IsClosed(e.ended) {
		e.idle.Reset(max(d.idle/4, time.Millisecond))
	}
}

func returnUnhandled(left []actor.Leftover[Message], err error) {
	for _, l := range left {
		if stored, ok := l.Receipt.(extension.LocalReceipt); ok {
			stored.Returned(err)
		} else if ask, ok := actorhook.PromiseOf(l.Message.reply); ok {
			ask.Reject(actorhook.Fated(errors.Join(actor.ErrNoReply, err), actor.NotHandled))
		}
	}
}
