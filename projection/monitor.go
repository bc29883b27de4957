package projection

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
)

const (
	pollEvery = time.Second
	overdue   = 30 * time.Second
)

// WaitProjection is the kind of the waits that [Waits] returns.
const WaitProjection troupe.WaitKind = "projection"

// A monitor polls the status of all projections with one query, for a node's workers and for Waits.
type monitor struct {
	context func() context.Context // ends with the node

	mu       sync.Mutex
	joined   map[string]*Projection
	statuses []Status
	at       time.Time // when statuses were requested
	failures map[string]troupe.Wait
}

type monitorKey struct{}

func monitorOf(n *troupe.Node) *monitor {
	return n.Component(monitorKey{}, func() any {
		return &monitor{joined: map[string]*Projection{}, failures: map[string]troupe.Wait{}, context: sync.OnceValue(func() context.Context {
			ctx, cancel := context.WithCancel(context.Background())
			go func() { <-n.Done(); cancel() }()
			return ctx
		})}
	}).(*monitor)
}

func (m *monitor) add(p *Projection) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.joined[p.id.Name] = p; len(m.joined) == 1 {
		go m.run(p.node)
	}
}

func (m *monitor) run(n *troupe.Node) {
	for sleep(n.Done(), pollEvery) {
		ctx, cancel := context.WithTimeout(m.context(), storeTimeout)
		at := time.Now()
		all, err := List(ctx, n)
		cancel()
		if m.setFailure("reading the status of projections", err); err == nil {
			m.mu.Lock()
			m.statuses, m.at = all, at
			m.mu.Unlock()
		}
	}
}

// Latest returns the result of this node's last poll of [List], without a query. It is empty on a
// node that has joined no projection.
func Latest(n *troupe.Node) []Status {
	m := monitorOf(n)
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.statuses)
}

func (m *monitor) latest(name string) (Status, time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(m.statuses, func(s Status) bool { return s.Name == name }); i >= 0 {
		return m.statuses[i], m.at
	}
	return Status{}, time.Time{}
}

// report records the result of a worker's last step.
func (m *monitor) report(name string, worker int, err error) {
	m.setFailure(fmt.Sprintf("worker %d of %s", worker, name), err)
}

func (m *monitor) setFailure(subject string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		delete(m.failures, subject)
		return
	}
	since := cmp.Or(m.failures[subject].Since, time.Now())
	m.failures[subject] = troupe.Wait{What: WaitProjection, Since: since, Why: subject + " is failing: " + printable(err)}
}

// Find returns a projection that is joined on the node, or [ErrNotFound].
func Find(n *troupe.Node, name string) (*Projection, error) {
	m := monitorOf(n)
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.joined[name]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("%w on this node: %.100q", ErrNotFound, name)
}

// Waits lists the cluster's projections that are failing, paused or more than 30 s behind, and this
// node's failing workers. It makes no query, and is empty on a node that has joined no projection.
func Waits(n *troupe.Node) (waits []troupe.Wait) {
	m := monitorOf(n)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, subject := range slices.Sorted(maps.Keys(m.failures)) {
		waits = append(waits, m.failures[subject])
	}
	for _, s := range m.statuses {
		if why, act := explain(s); why != "" {
			why = fmt.Sprintf("%s, with %d unread events, %s", s.Name, s.Head-s.Position, why)
			waits = append(waits, troupe.Wait{What: WaitProjection, Since: m.at.Add(-s.Lag), Why: why, Act: act})
		}
	}
	return waits
}

func explain(s Status) (why, act string) {
	switch {
	case s.Mode == store.ProjectionRetired:
	case s.Mode == store.ProjectionPaused:
		return "is paused", "resume it"
	case s.Failure != "":
		return "is failing: " + s.Failure, "fix the handler or its database; the event is retried until it succeeds"
	case s.Resetting:
		return "waits for its reset", "if this lasts, read the error in /why on the node that runs worker 0"
	case s.Lag > overdue:
		return "is behind", "if it is not catching up, look for a blocked handler; retire it if no node runs it any more"
	}
	return "", ""
}
