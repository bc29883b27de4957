package troupetest

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/storage/faulty"
)

// patience bounds each wait of a simulation, in virtual time.
const patience = 5 * time.Minute

// A fleet is a cluster on a faulty database. It restarts each node that stops.
type fleet struct {
	*Cluster[*process]
	ctx        context.Context
	cancel     func()
	db         *faulty.Database
	timeline   *timeline
	verdict    *verdict
	reach      func(phase, *process)
	release    atomic.Pointer[setupFunc] // with which nodes start
	starting   syncmap.Map               // by store.Store: its *process
	timers     syncmap.Map               // by each entity that has started: the name of its last timer, or ""
	loseAnswer atomic.Bool
	exhaustion exhaustion
	downtime   downtime
	handled    atomic.Int64 // counts the methods, steps and tasks that have begun
	keepers    sync.WaitGroup
}

func (f *fleet) start(nodes int, option Option) (err error) {
	f.Cluster, err = Start(nodes, f.setUp, func(i int, c *troupe.Config) {
		p := &process{of: f, index: i, setup: f.release.Load()}
		p.ctx, p.cancel = context.WithCancel(f.ctx)
		p.conn = f.db.Connect(p.kill)
		c.Store, c.Seeds, c.Roundtrip, c.Log = p.conn.Store(), nil, true, slog.New(warningLog{process: p})
		if option != nil {
			option(i, c)
		}
		c.Interceptors = append(c.Interceptors, p.interceptor())
		f.starting.Store(c.Store, p)
	})
	for i := 0; i < nodes && err == nil; i++ {
		f.keepers.Go(func() { f.keep(i) })
	}
	return err
}

func (f *fleet) setUp(n *troupe.Node) (_ *process, err error) {
	found, _ := f.starting.LoadAndDelete(n.Store())
	p := found.(*process)
	p.node, p.hooks.Started, p.hooks.TimerSet = n, p.started, p.timerSet
	p.hooks.Crashed, p.hooks.LosesReply = p.crashed, f.exhaustion.losesReply
	observe.Of(n).Simulation = &p.hooks
	context.AfterFunc(f.ctx, n.Kill)
	defer recoverFromOutage(&err)
	p.app, err = (*p.setup)(n)
	return p, err
}

// joinGaveUp is in the error of a Join that has waited for the store in vain. A panic may have only that text.
const joinGaveUp = "start it again when the store answers"

// recoverFromOutage takes the panic of a setup whose Join has met an injected outage for an error. A real process would
// exit and be restarted too, so that is no fault of the application.
func recoverFromOutage(err *error) {
	p := recover()
	if p == nil {
		return
	}
	if !strings.Contains(fmt.Sprint(p), joinGaveUp) {
		panic(p)
	}
	*err = fmt.Errorf("%v", p)
}

func (f *fleet) keep(i int) {
	for pause := time.Second / 4; ; {
		p := f.App(i)
		<-p.node.Done()
		p.note(routine, "has stopped")
		p.end()
		<-f.downtime.ended()
		time.Sleep(pause)
		if f.ctx.Err() != nil {
			return
		}
		if err := f.Restart(i); err != nil {
			f.timeline.add(notable, "%v", err)
			pause = timing.Double(pause, 30*time.Second)
		}
	}
}

// stop ends all nodes and waits. What follows is no part of the timeline.
func (f *fleet) stop() {
	f.timeline.close()
	f.cancel()
}

// abort fails and stops the run, unless it has ended. The scenario's goroutines go on, since they may wait for each other.
func (f *fleet) abort(format string, args ...any) {
	if f.ctx.Err() == nil {
		f.verdict.Errorf(format, args...)
	}
	f.stop()
}

// await reports whether done has become true in time.
func (f *fleet) await(done func() bool) bool {
	for began := time.Now(); !done(); time.Sleep(max(100*time.Millisecond, time.Since(began)/20)) {
		if time.Since(began) > patience || f.ctx.Err() != nil {
			return false
		}
	}
	return true
}

func (f *fleet) allUp() bool {
	for i := range f.Size() {
		if view := f.Node(i).View(); !f.App(i).up() || len(view.Members) != f.Size() || len(view.Unreachable) > 0 {
			return false
		}
	}
	return true
}

func (f *fleet) deploy(setup setupFunc) {
	release := f.downtime.prevent()
	defer release()
	f.release.Store(&setup)
	f.timeline.add(crucial, "DEPLOYMENT begins")
	for i := range f.Size() {
		replaced := f.await(func() bool {
			p, stable := f.App(i), f.allUp()
			current := p.setup == f.release.Load()
			if stable && !current {
				p.leave()
			}
			return stable && current
		})
		if !replaced {
			f.abort("the deployment is stuck at node %d", i)
		}
	}
}
