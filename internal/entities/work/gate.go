package work

import (
	"cmp"
	"errors"
	"hash/crc32"
	"iter"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/limit"
)

const (
	reportWaiting = time.Second      // between reports while work waits, in case a request for one is lost
	reportHolding = 10 * time.Second // otherwise; also the idle time after which a gate leaves
	warnAfter     = 8                // failed reports, which take about 3 s
	leastPatience = time.Second
)

var errRefused = errors.New("the limit's node has not accepted this node's report")

// A gate reports one Runner's tickets to one limit. The mutex of its Permits guards it.
//
// An attempt needs a permit and a slot, and other work may need either. So a permit waits for a slot only as
// long as the gate's patience. Then it is returned, and the next slot waits as long for a permit. The patience
// doubles with each such round and halves with each success, so that the two meet however busy both are.
type gate struct {
	permits  *Permits
	endpoint *Endpoint
	changed  chan struct{} // of capacity 1

	reporter  *limit.Reporter
	listed    map[uint64]*ticket   // those that are not taken
	byKey     map[uint64]int       // counts them
	busy      map[uint64]*string   // the keys to show to operators, with their names if those are known
	unused    map[*ticket]struct{} // of them, the granted ones
	withheld  map[*ticket]struct{} // of them, those that the limit does not know until a slot is free
	patience  time.Duration
	room      int          // that the limit knows of
	usage     *limit.Usage // of the latest answer
	policy    limit.Policy // as the limit has last sent it
	takesBack bool         // by that policy
	problem   error
	since     time.Time // of the problem
}

func newGate(p *Permits, name string) *gate {
	c := p.runner.config
	g := &gate{
		permits: p, endpoint: EndpointOf(c.Node.Component, name), changed: make(chan struct{}, 1),
		reporter: limit.NewReporter(limit.Client{Node: c.Node.ID().UID, Type: c.Type}),
		listed:   map[uint64]*ticket{}, byKey: map[uint64]int{}, busy: map[uint64]*string{},
		unused: map[*ticket]struct{}{}, withheld: map[*ticket]struct{}{}, patience: leastPatience,
	}
	g.endpoint.gates.Store(c.Type, g)
	go g.run()
	return g
}

func (g *gate) add(t *ticket) {
	g.byKey[t.Key]++
	if g.byKey[t.Key] > 1 {
		g.noteBusy(t.Key)
	}
	g.ask(t)
}

func (g *gate) ask(t *ticket) {
	group := crc32.ChecksumIEEE([]byte(t.entity))
	t.id = g.reporter.Add(limit.Ticket{Key: t.Key, Priority: t.Priority, Since: t.Age, Retry: t.Retry, Returned: t.returned, Group: group})
	g.listed[t.id] = t
	wake.Signal(g.changed)
}

// returnUnused gives back the permits that have waited too long for a slot, and asks for the next free one.
func (g *gate) returnUnused() {
	p := g.permits
	repeated, returned := len(g.withheld) > 0, false
	for t := range g.unused {
		if p.open[t.entity] == nil && time.Since(t.grantedAt) >= g.patience {
			t.returned, returned = true, true
			g.withhold(t)
		}
	}
	if !returned {
		return
	}
	p.runner.addPermitted(offerID)
	if !repeated {
		return
	}
	for _, t := range g.listed { // the room of the runs that have a slot would go to these, one after the other
		if p.open[t.entity] == nil && !t.granted() {
			g.withhold(t)
		}
	}
}

func (g *gate) withhold(t *ticket) {
	g.permits.ungrantLocked(t)
	g.reporter.Remove(t.id)
	g.withheld[t] = struct{}{}
}

// restore asks again for those of the tickets that it withholds.
func (g *gate) restore(tickets iter.Seq[*ticket]) {
	for _, t := range sorting.Collect(tickets, func(a, b *ticket) int { return cmp.Compare(a.id, b.id) }) {
		if _, withheld := g.withheld[t]; withheld {
			delete(g.withheld, t)
			delete(g.listed, t.id)
			g.ask(t)
		}
	}
}

func (g *gate) unlist(t *ticket) {
	delete(g.listed, t.id)
	g.byKey[t.Key]--
	if g.byKey[t.Key] == 0 {
		delete(g.byKey, t.Key)
		delete(g.busy, t.Key)
	}
	delete(g.withheld, t)
	if len(g.listed) == 0 {
		g.patience = leastPatience
		wake.Signal(g.permits.offerEnd)
	}
	if g.room <= 0 {
		wake.Signal(g.changed)
	}
}

func (g *gate) remove(t *ticket) {
	g.reporter.Remove(t.id)
	wake.Signal(g.changed)
}

func (g *gate) run() {
	node := g.permits.runner.config.Node
	var due <-chan time.Time
	for failures := 0; ; {
		changed, idle := g.changed, false
		if failures > 0 {
			changed = nil
		}
		select {
		case <-changed:
		case <-due:
			idle = true
		case <-node.Done():
			return
		}
		report := g.report(idle)
		answer, err := g.endpoint.send(report)
		pause, err := g.conclude(answer, err)
		switch {
		case err != nil:
			due = time.After(timing.Backoff(2*failures, time.Millisecond, reportWaiting))
			failures++
		case report.Leave:
			due, failures = nil, 0
		default:
			due, failures = time.After(pause), 0
		}
		if failures == warnAfter {
			node.Log().Warn("work waits for a limit that cannot be reached", slog.String("limit", g.endpoint.name), slog.Any("error", err))
		}
	}
}

func (g *gate) report(mayLeave bool) limit.Report {
	g.permits.mu.Lock()
	defer g.permits.mu.Unlock()
	if len(g.unused) > 0 && g.takesBack {
		g.returnUnused()
	}
	room := g.permits.roomLocked(len(g.withheld) == 0) - len(g.unused)
	report := g.reporter.Report(room, mayLeave)
	g.room = report.Room
	return report
}

// conclude passes on the grants of an answer, and returns the longest time until the next report.
func (g *gate) conclude(a limit.Answer, err error) (time.Duration, error) {
	g.permits.mu.Lock()
	defer g.permits.mu.Unlock()
	if g.problem == nil {
		g.since = time.Now()
	}
	g.problem, g.usage = err, a.Usage
	if err != nil {
		g.reporter.Failed()
		return 0, err
	}
	if a.Policy != nil {
		g.policy, g.takesBack = *a.Policy, a.Policy.TakesBack()
	}
	g.room -= len(a.Granted)
	for _, id := range g.reporter.Answered(a) {
		g.permits.grantLocked(g.listed[id])
	}
	if !a.Accepted {
		g.problem = errRefused
		return 0, errRefused
	}
	if a.Missing > 0 {
		g.problem = errors.New("the limit has moved, and waits until all members have reported their permits or are removed")
	}
	if g.reporter.Pending() {
		wake.Signal(g.changed)
	}
	if len(g.listed) > 0 {
		return reportWaiting, nil
	}
	return reportHolding, nil
}

func (g *gate) counts() (held, waiting int) {
	g.permits.mu.Lock()
	defer g.permits.mu.Unlock()
	return g.reporter.Held(), len(g.listed) - len(g.unused)
}

func (g *gate) backlog(caller string) backlog {
	b := backlog{withheld: len(g.withheld) > 0, usage: g.usage, policy: g.policy, problem: g.problem, since: g.since}
	for _, t := range g.listed {
		if caller != "" && t.Caller != caller {
			continue
		}
		if b.count == 0 || t.Since < b.oldest.Since {
			b.oldest = t.Want
		}
		b.count++
		b.notePause(g.policy.Overrides.Keys[t.Key])
	}
	return b
}
