package troupetest

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/store/driver"
)

// A run is a scenario under the faults of one seed.
type run struct {
	explorer
	seed       int
	faults     []fault
	timeline   *timeline
	verdict    *verdict
	fleet      *fleet
	start      func()        // the fleet, once and without waiting
	started    chan struct{} // closed when that has succeeded or failed
	postscript string        // of the timeline
	requests   atomic.Int64

	mu        sync.Mutex
	began     time.Time // zero unless faults may begin
	faultsEnd time.Time
	extent    extent
}

func newRun(t *testing.T, e explorer, seed int, faults []fault) *run {
	r := &run{explorer: e, seed: seed, faults: faults, timeline: &timeline{began: time.Now()}, started: make(chan struct{})}
	r.verdict = &verdict{TB: t, timeline: r.timeline}
	r.fleet = &fleet{db: faulty.New(uint64(seed)), timeline: r.timeline, verdict: r.verdict, reach: r.reach}
	r.fleet.ctx, r.fleet.cancel = context.WithCancel(context.Background())
	r.fleet.exhaustion = exhaustion{timeline: r.timeline, numbers: map[string]int{}}
	for _, f := range faults {
		r.fleet.exhaustion.target = cmp.Or(r.fleet.exhaustion.target, f.effect)
	}
	r.fleet.release.Store(&e.setup)
	r.start = sync.OnceFunc(func() { r.fleet.keepers.Go(r.startFleet) })
	return r
}

func (r *run) perform() {
	var scenario sync.WaitGroup
	scenario.Go(func() {
		defer func() {
			if p := recover(); p != nil {
				r.verdict.Errorf("panic: %v\n%s", p, debug.Stack())
			}
		}()
		r.scenario(r)
	})
	scenario.Wait()
	r.endFaults()
	r.fleet.stop()
	r.fleet.keepers.Wait()
	time.Sleep(patience) // for handlers that ignore their context
}

func (r *run) failAfterwards(text string) {
	r.verdict.Fail()
	r.postscript += "FAILURE: " + text + "\n"
}

func (r *run) startFleet() {
	defer close(r.started)
	if err := r.fleet.start(cmp.Or(r.options.Nodes, 3), r.options.Config); err != nil {
		r.verdict.Error(err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.began = time.Now()
	for _, f := range r.faults {
		if f.moment == 0 && f.effect == 0 {
			time.AfterFunc(f.at, func() { r.strike(f, r.fleet.App((r.seed+int(f.at.Milliseconds()))%r.fleet.Size())) })
		}
	}
}

func (r *run) cluster() *fleet {
	r.start()
	<-r.started
	if r.fleet.Cluster == nil {
		r.verdict.FailNow()
	}
	return r.fleet
}

// reach counts a moment, and begins the faults that are planned for it.
func (r *run) reach(at phase, p *process) {
	r.mu.Lock()
	counts := !r.began.IsZero() && !p.conn.Dead.Load() && r.fleet.App(p.index) == p
	if counts {
		r.extent.moments[at]++
	}
	n := r.extent.moments[at]
	r.mu.Unlock()
	for _, f := range r.faults {
		if counts && f.phase == at && f.moment == n {
			r.strike(f, p)
		}
	}
}

func (r *run) strike(f fault, p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.began.IsZero() || p.conn.Dead.Load() {
		return
	}
	until := time.Now().Add(f.lasts)
	r.faultsEnd = timing.Later(r.faultsEnd, until)
	r.timeline.add(crucial, "FAULT: node %d %s", p.index, f.text)
	f.begin(p, until)
}

// endFaults lets no further one begin, and returns when the last ends.
func (r *run) endFaults() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.began.IsZero() {
		r.extent.duration, r.began = time.Since(r.began), time.Time{}
		r.extent.effects = r.fleet.exhaustion.end()
	}
	return r.faultsEnd
}

func (r *run) do(f func(context.Context, any) error) (err error) {
	c, number := r.cluster(), int(r.requests.Add(1))
	release := c.downtime.prevent()
	defer release()
	node := r.seed + number
	_, file, line, _ := runtime.Caller(2) // of Sim.Do
	known := c.await(func() bool {
		node++
		p := c.App(node % c.Size())
		if !p.up() {
			return false
		}
		p.note(routine, "gets request %d (%s:%d)", number, filepath.Base(file), line)
		ctx, cancel := context.WithTimeout(context.WithValue(p.ctx, extension.IdempotencyKey{}, fmt.Sprint("request-", number)), 30*time.Second)
		defer cancel()
		err = f(ctx, p.app)
		r.reach(beforeCommit, p)
		lost := c.loseAnswer.Swap(false)
		if err != nil {
			p.note(routine, "answers request %d: %.160v", number, err)
		}
		final := err == nil || p.hooks.Rejected != nil && p.hooks.Rejected(err)
		return final && !lost && !p.conn.Dead.Load()
	})
	if !known {
		c.abort("request %d has no outcome: %v", number, err)
		return cmp.Or(err, context.Canceled)
	}
	return err
}

// settle lets the work that is under way meet its faults first.
func (r *run) settle() {
	c := r.cluster()
	release := c.downtime.prevent()
	defer release()
	left := r.awaitRest()
	if c.ctx.Err() != nil {
		r.verdict.FailNow()
	}
	time.Sleep(time.Until(r.endFaults()))
	c.loseAnswer.Store(false)
	if left == "" {
		left = r.awaitRest()
	}
	dead, _ := c.db.DeadLetters(c.ctx, c.Node(0).Name(), 0, 1) // a memory store
	if len(dead) > 0 {
		r.verdict.Fatalf("a message to %s/%q is a dead letter: %q", dead[0].Type, dead[0].Entity, dead[0].Error)
	}
	if left != "" {
		r.verdict.Fatalf("work is left after %v: %q", patience, left)
	}
}

// awaitRest returns what is left in the end. Work that passes between nodes shows nowhere for a moment, so it looks several times.
func (r *run) awaitRest() (left string) {
	quiet := 0
	rests := r.fleet.await(func() bool {
		quiet++
		if now := unfinished(r.fleet); now != "" {
			left, quiet = now, 0
		}
		return quiet > 3
	})
	if rests {
		return ""
	}
	return left
}

// unfinished describes some work in progress, or returns "".
func unfinished(c *fleet) (work string) {
	if !c.allUp() {
		work = "a node is not up"
	}
	inProgress := c.App(0).hooks.InProgress
	for after, more := (driver.Position{}), true; more; {
		page, _ := c.db.Messages(c.ctx, c.Node(0).Name(), after, driver.MaxPage) // a memory store
		for _, m := range page {
			if m.Due <= time.Now().UnixMicro() || m.Attempts > 0 || inProgress != nil && inProgress(m.Type, m.Due) {
				work = fmt.Sprintf("%s/%s has not finished %s", m.Type, m.Entity, m.Error)
			}
			after = m.Position
		}
		more = len(page) > 0
	}
	for i := range c.Size() {
		for _, wait := range c.Node(i).Why().Waits {
			if wait.About.Group == observe.FlowGroup { // A consumer may hold a delivery for as long as it likes.
				continue
			}
			if wait.What != "dead letters" && wait.What != observe.WaitUnknownField {
				return wait.String()
			}
		}
		if c.App(i).handling.Load() > 0 {
			work = cmp.Or(work, fmt.Sprintf("a method on node %d has not returned", i))
		}
	}
	return work
}
