package projection

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store"
)

const (
	pollEvery = time.Second
	overdue   = 30 * time.Second

	// A poll reads every shard that has events. Idle projections are polled less often, as long as all commits signal their workers.
	idleAfter   = 3 * time.Second
	maxIdlePoll = time.Minute
)

// WaitProjection is the kind of the waits that [Waits] returns.
const WaitProjection troupe.WaitKind = "projection"

// A monitor polls the status of all projections with one query, for a node's workers and for Waits.
type monitor struct {
	context func() context.Context // ends with the node
	active  atomic.Bool            // since the last poll there was a commit, a signal or an operator's command

	mu       sync.Mutex
	joined   map[string]*Projection
	statuses []Status
	at       time.Time // when statuses were requested
	failures map[workerID]failure
}

// A workerID identifies a worker on this node. The zero value stands for the monitor.
type workerID struct {
	projection string
	index      int
}

type failure struct {
	since time.Time
	text  string
}

type monitorKey struct{}

func monitorOf(n *troupe.Node) *monitor {
	return n.Component(monitorKey{}, func() any {
		lifetime := sync.OnceValue(func() context.Context { return wake.Context(n.Done()) })
		return &monitor{joined: map[string]*Projection{}, failures: map[workerID]failure{}, context: lifetime}
	}).(*monitor)
}

func (m *monitor) add(p *Projection) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.active.Store(true)
	if m.joined[p.id.Name] = p; len(m.joined) == 1 {
		go m.run(p.node)
	}
}

func (m *monitor) run(n *troupe.Node) {
	var all []Status
	var members []troupe.Member
	var polled, lastActive time.Time
	jobs.Job{Name: "projections", Every: pollEvery}.Run(n, func(p *jobs.Pass) {
		active, view := m.active.Swap(false), n.View()
		signalled := m.updateRosters(view)
		sameMembers := slices.EqualFunc(members, view.Members, func(a, b troupe.Member) bool { return a.ID == b.ID })
		if active || !signalled || !sameMembers {
			members, lastActive = view.Members, time.Now()
		}
		if time.Since(lastActive) > idleAfter && time.Since(polled) < idlePoll(all) {
			return
		}
		polled = time.Now()
		before := all
		err := p.Query(func(ctx context.Context) (_ int, err error) {
			all, err = List(ctx, n)
			return len(all), err
		})
		m.setFailure(workerID{}, err)
		if err != nil || !slices.EqualFunc(before, all, isIdle) {
			lastActive = time.Now()
		}
		if err == nil {
			m.mu.Lock()
			m.statuses, m.at = all, polled
			m.mu.Unlock()
		}
	})
}

// updateRosters reports whether every member can signal its commits to the workers of all joined projections.
func (m *monitor) updateRosters(view *troupe.View) (signalled bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	signalled = len(view.Unreachable) == 0
	for _, p := range m.joined {
		complete := p.roster.update(view)
		signalled = signalled && complete
	}
	return signalled
}

// isIdle reports whether a projection has nothing to do, and has not changed between two polls.
func isIdle(before, now Status) bool {
	before.Lag = now.Lag
	return before == now && (now.Mode != store.ProjectionRunning || now.Position == now.Head && !now.Resetting)
}

// idlePoll returns the time between two polls of idle projections. Their events bound the number of shards to read.
func idlePoll(all []Status) time.Duration {
	shards := 0
	for _, s := range all {
		shards += int(min(s.Head, store.MaxPage))
	}
	return jobs.Interval(shards, 0, maxIdlePoll)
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

func (m *monitor) setFailure(subject workerID, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		delete(m.failures, subject)
		return
	}
	m.failures[subject] = failure{cmp.Or(m.failures[subject].since, time.Now()), printable.Text(fmt.Sprint(err))}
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

// Waits has one entry for each of the cluster's projections that is failing, paused or more than 30 s
// behind, or has failing workers on this node. It makes no query, and is empty on a node that has
// joined no projection.
func Waits(n *troupe.Node) (waits []troupe.Wait) {
	m := monitorOf(n)
	m.mu.Lock()
	defer m.mu.Unlock()
	if f, failing := m.failures[workerID{}]; failing {
		waits = append(waits, troupe.Wait{What: WaitProjection, Since: f.since, Why: "reading the status of projections is failing: " + f.text})
	}
	statuses := map[string]Status{}
	for name := range m.joined {
		statuses[name] = Status{}
	}
	for _, s := range m.statuses {
		statuses[s.Name] = s
	}
	for _, name := range sorting.Keys(statuses) {
		if w, waiting := m.waitOf(name, statuses[name]); waiting {
			waits = append(waits, w)
		}
	}
	return waits
}

// waitOf takes the zero Status if that has not been read.
func (m *monitor) waitOf(name string, s Status) (_ troupe.Wait, waiting bool) {
	why, act := explain(s)
	since := m.at.Add(-s.Lag)
	workers := m.failingWorkers(name)
	if why == "" && len(workers) == 0 {
		return troupe.Wait{}, false
	}
	if why == "" {
		why, since = "is held up", m.failures[workers[0]].since
	}
	hasOtherError := len(workers) > 0 && !strings.Contains(why, m.failures[workers[0]].text)
	if hasOtherError {
		why += fmt.Sprintf("; worker %d is failing (%d on its node): %s", workers[0].index, len(workers), m.failures[workers[0]].text)
	}
	unread := "an unknown number of"
	if s.Name != "" {
		unread = fmt.Sprint(s.Head - s.Position)
	}
	about := member.About{Type: "projection." + name, Held: int(s.Head - s.Position), Group: "all"}
	if s.Failure != "" && s.Mode != store.ProjectionPaused {
		about.Actions = []string{"Skip"}
	}
	return troupe.Wait{What: WaitProjection, About: about, Since: since, Why: fmt.Sprintf("%s, with %s unread events, %s", name, unread, why), Act: act}, true
}

func (m *monitor) failingWorkers(name string) []workerID {
	all := sorting.Collect(maps.Keys(m.failures), func(a, b workerID) int { return a.index - b.index })
	return slices.DeleteFunc(all, func(w workerID) bool { return w.projection != name })
}

func explain(s Status) (why, act string) {
	switch {
	case s.Mode == store.ProjectionRetired:
	case s.Mode == store.ProjectionPaused:
		return "is paused", "resume it"
	case s.Failure != "":
		return "is failing: " + s.Failure, "fix the handler or its database; the event is retried until it succeeds, or until: troupe projections skip " + s.Name + " ENTITY SEQ"
	case s.Resetting:
		return "waits for its reset", "if this lasts, read the error in /why on the node that runs worker 0"
	case s.Lag > overdue:
		return "is behind", "if it is not catching up, look for a blocked handler; retire it if no node runs it any more"
	}
	return "", ""
}
