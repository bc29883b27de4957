package troupetest

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/storage/faulty"
)

// A process is one incarnation of a simulated node.
type process struct {
	of       *fleet
	index    int
	setup    *setupFunc
	conn     *faulty.Conn
	ctx      context.Context // ends with it
	cancel   func()
	hooks    observe.Simulation
	entities syncmap.Map // of observe.Passivator
	handling atomic.Int64

	// These are set before it is in its cluster.
	node *troupe.Node
	app  any
}

func (p *process) note(w weight, format string, args ...any) {
	if !p.conn.Dead.Load() {
		p.of.timeline.add(w, "node %d %s", p.index, fmt.Sprintf(format, args...))
	}
}

func (p *process) up() bool {
	m, member := p.node.View().SelfMember()
	return !p.conn.Dead.Load() && member && m.Status == troupe.Up
}

// end cuts the process off from the store and its clients.
func (p *process) end() (wasRunning bool) {
	wasDead := p.conn.Dead.Swap(true)
	p.cancel()
	return !wasDead
}

func (p *process) kill() {
	wasRunning := p.end()
	if wasRunning {
		go p.of.Kill(p.index)
	}
}

// crashed is called between a commit and the effect that follows it.
func (p *process) crashed() bool {
	p.of.reach(beforeEffect, p)
	return p.conn.Dead.Load()
}

func (p *process) leave() { _ = p.node.Leave(p.ctx) } // it is restarted either way

func (p *process) partition(until time.Time) {
	p.of.Partition(p.index)
	time.AfterFunc(time.Until(until), p.of.Heal)
}

func (p *process) passivate(until time.Time) {
	for pause := time.Millisecond; time.Now().Before(until) && p.ctx.Err() == nil; pause += pause / 4 {
		for e := range p.entities.Range {
			e.(observe.Passivator).Passivate()
		}
		time.Sleep(pause)
	}
}

// started names what an entity has lost, if it has run before.
func (p *process) started(entity string, volatile []string, e observe.Passivator) {
	if e != nil {
		p.entities.Store(e, nil)
	}
	timer, again := p.of.timers.Swap(entity, "")
	if again && timer != "" {
		volatile = append(volatile, fmt.Sprintf("timer %q", timer))
	}
	if again && volatile != nil {
		p.note(notable, "starts %s again, without its %s", entity, strings.Join(volatile, ", "))
	}
}

func (p *process) timerSet(entity, timer string, d time.Duration) {
	p.of.timers.Store(entity, timer)
	p.note(routine, "sets timer %q of %s for %v", timer, entity, d)
}

// interceptor records attempts and commits, and reports the moments for faults.
func (p *process) interceptor() intercept.Interceptor {
	report := func(verb string, m intercept.Message, err error) {
		if err != nil {
			p.note(routine, "%s %s of %s/%s: %.160v", verb, m.Name, m.Type, m.ID, err)
		} else {
			p.note(routine, "%s %s of %s/%s", verb, m.Name, m.Type, m.ID)
		}
	}
	return intercept.Interceptor{
		Handle: func(ctx context.Context, m intercept.Message) (context.Context, func(error)) {
			if strings.HasPrefix(m.Name, "troupe.") {
				return ctx, nil
			}
			p.handling.Add(1)
			p.of.handled.Add(1)
			return ctx, func(err error) {
				p.handling.Add(-1)
				report("has run", m, err)
				p.of.reach(beforeCommit, p)
			}
		},
		Commit: func(_ context.Context, m intercept.Message) func(error) {
			p.of.reach(beforeCommit, p)
			return func(err error) {
				if err != nil {
					report("has not committed", m, err)
				} else {
					report("has committed", m, nil) // also the result of a rejection
				}
			}
		},
	}
}
