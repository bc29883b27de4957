package sandbox

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/hosting"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
)

// A sink takes the messages for one type's entities. It starts them on demand, and passivates them.
type sink struct {
	in   *Sandbox
	host *hosting.Host
	idle time.Duration // until a passivation; negative for never
}

// A resident is an entity that has an actor.
type resident struct {
	cell      *actor.Cell[message.Message]
	delivered func()        // lets it start, once it can see its first message
	ended     chan struct{} // closed when its actor has ended

	// The Sandbox's mutex guards these.
	idle       *time.Timer // nil if it is never passivated
	passivated bool
}

// Describe implements actor.Door.
func (d *sink) Describe(id string) string { return d.host.Name + "/" + printable.ID(id) }

// Locate implements deliver.Host. Every valid ID is on the one node.
func (d *sink) Locate(id string) (troupe.ID, error) {
	return d.in.node.ID(), shardhook.CheckID(id)
}

// Deliver implements actor.Door. It starts an entity again that was passivated, or that has failed
// to start before the message came.
func (d *sink) Deliver(ctx context.Context, id string, m message.Message) error {
	for {
		e, err := d.entity(id)
		if err != nil {
			return err
		}
		err = e.cell.Deliver(ctx, id, m)
		e.delivered()
		d.in.mu.Lock()
		current, passivated := d.in.cells[address{d.host.Name, id}] == e, e.passivated
		d.in.mu.Unlock()
		if !errors.Is(err, actor.ErrStopped) || current && !passivated {
			return err
		}
		if passivated {
			<-e.ended // the cleanup of OnActivate has a time limit
		}
	}
}

// Offer implements deliver.Host.
func (d *sink) Offer(id string, m message.Message, receipt extension.LocalReceipt) bool {
	e, err := d.entity(id)
	if err != nil {
		return false
	}
	defer e.delivered()
	return e.cell.DeliverWith(m, receipt) == nil
}

// entity returns a running entity, or starts one with the type's latest declaration.
func (d *sink) entity(id string) (*resident, error) {
	if err := shardhook.CheckID(id); err != nil {
		return nil, err
	}
	s := d.in
	s.node.activity.Touch()
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.cells[address{d.host.Name, id}]; e != nil {
		return e, nil
	}
	return s.sinks[d.host.Name].start(id)
}

// start adds an entity that restarts after a panic. If it cannot recover, its waiting calls
// fail with the cause, and the next call tries again. The caller holds the Sandbox's mutex.
func (d *sink) start(id string) (e *resident, err error) {
	s, key, first := d.in, address{d.host.Name, id}, make(chan struct{})
	e = &resident{delivered: sync.OnceFunc(func() { close(first) }), ended: make(chan struct{})}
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
	e.cell, err = actor.NewCell(s.system, actor.CellConfig[message.Message]{
		Name: id, Options: []actor.Option{actor.Restart(-1)},
		Start: func(a *actor.Ctx[message.Message]) (behavior actor.Behavior[message.Message], _ error) {
			<-first
			behavior, failure = d.host.Start(a)
			if failure != nil {
				forget()
				a.Stop()
			}
			return behavior, nil
		},
		Ended: func(left []actor.Leftover[message.Message], _ actor.StopReason, err error) {
			d.host.Stopped(id)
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

// passivate stops an entity that has been idle, or else looks again later. It spares one with
// watches or connections, whose renewals would keep it active on a node.
func (d *sink) passivate(id string, e *resident) {
	idle := time.Since(e.cell.IdleSince()) > d.idle && !d.host.Waiters.Has(id) && !d.host.Tables.Has(id)
	d.in.mu.Lock()
	defer d.in.mu.Unlock()
	if idle {
		e.passivated = e.cell.Passivate()
	}
	if !wake.IsClosed(e.ended) {
		e.idle.Reset(max(d.idle/4, time.Millisecond))
	}
}

// returnUnhandled tells the senders of the messages that an entity has left that those have not
// run.
func returnUnhandled(left []actor.Leftover[message.Message], err error) {
	for _, l := range left {
		if stored, ok := l.Receipt.(extension.LocalReceipt); ok {
			stored.Returned(err)
		} else if ask, ok := actorhook.PromiseOf(message.ReplyOf(&l.Message)); ok {
			ask.Reject(actorhook.Fated(errors.Join(actor.ErrNoReply, err), actor.NotHandled))
		}
	}
}
