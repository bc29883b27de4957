package work

import (
	"errors"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/limit"
)

const (
	reportWaiting = time.Second      // between reports while work waits, in case a request for one is lost
	reportHolding = 10 * time.Second // otherwise; also the idle time after which a gate leaves
	warnAfter     = 8                // failed reports, which take about 3 s
)

var errRefused = errors.New("the limit's node has not accepted this node's report")

// A gate reports one Runner's tickets to one limit. The mutex of its Permits guards it.
type gate struct {
	permits  *Permits
	endpoint *Endpoint
	changed  chan struct{} // of capacity 1

	reporter *limit.Reporter
	listed   map[uint64]*ticket // those that are not taken
	byKey    map[uint64]int     // counts them
	unused   int                // of them, the granted ones
	room     int                // that the limit knows of
	problem  error
	since    time.Time // of the problem
}

func newGate(p *Permits, name string) *gate {
	c := p.runner.config
	g := &gate{
		permits: p, endpoint: EndpointOf(c.Node.Component, name), changed: make(chan struct{}, 1),
		reporter: limit.NewReporter(limit.Client{Node: c.Node.ID().UID, Type: c.Type}),
		listed:   map[uint64]*ticket{}, byKey: map[uint64]int{},
	}
	g.endpoint.gates.Store(c.Type, g)
	go g.run()
	return g
}

func (g *gate) add(t *ticket) {
	t.id = g.reporter.Add(limit.Ticket{Key: t.Key, Priority: t.Priority, Since: t.Since})
	g.listed[t.id] = t
	g.byKey[t.Key]++
	notify(g.changed)
}

func (g *gate) unlist(t *ticket) {
	delete(g.listed, t.id)
	g.byKey[t.Key]--
	if g.byKey[t.Key] == 0 {
		delete(g.byKey, t.Key)
	}
	if t.granted {
		g.unused--
	}
	if g.room <= 0 {
		notify(g.changed)
	}
}

func (g *gate) remove(t *ticket) {
	g.reporter.Remove(t.id)
	notify(g.changed)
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
			due = time.After(min(time.Millisecond<<min(2*failures, 10), reportWaiting))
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
	report := g.reporter.Report(g.permits.roomLocked()-g.unused, mayLeave)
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
	g.problem = err
	if err != nil {
		g.reporter.Failed()
		return 0, err
	}
	g.room -= len(a.Granted)
	for _, id := range g.reporter.Answered(a) {
		g.listed[id].granted = true
		g.unused++
		g.permits.grantedLocked(g.listed[id].entity)
	}
	if !a.Accepted {
		g.problem = errRefused
		return 0, errRefused
	}
	if a.Missing > 0 {
		g.problem = errors.New("the limit has moved, and waits until all members have reported their permits or are removed")
	}
	if g.reporter.Pending() {
		notify(g.changed)
	}
	if len(g.listed) > 0 {
		return reportWaiting, nil
	}
	return reportHolding, nil
}

func (g *gate) backlog(caller string) backlog {
	b := backlog{problem: g.problem, since: g.since}
	for _, t := range g.listed {
		if caller != "" && t.Caller != caller {
			continue
		}
		if b.count == 0 || t.Since < b.oldest.Since {
			b.oldest = t.Want
		}
		b.count++
	}
	return b
}
