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
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store/driver"
)

const overdue = 30 * time.Second

// internals has the operations for Troupe's other packages, which reach it through the bridge in [Projection].
type internals struct{}

type bridge = extension.Bridge[internals]

// A monitor polls the status of all projections with one query, for a node's workers and for Waits.
type monitor struct {
	context func() context.Context // ends with the node
	active  atomic.Bool            // there has been a commit or a signal since the last pass of run

	mu       sync.Mutex
	joined   map[string]*Projection
	polls    polls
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
		return &monitor{joined: map[string]*Projection{}, failures: map[workerID]failure{}, context: lifetime, polls: polls{gather: map[string]time.Duration{}}}
	}).(*monitor)
}

func (m *monitor) add(p *Projection) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polls.doubted, m.polls.wanted = time.Now(), time.Now()
	m.polls.gather[p.id.Name] = p.config.Gather
	if m.joined[p.id.Name] = p; len(m.joined) == 1 {
		go m.run(p.node, p.db)
	}
}

// expectChange makes this node poll soon and repeatedly, because something is under way that no signal reports.
func (m *monitor) expectChange() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polls.doubted, m.polls.wanted = time.Now(), time.Now()
}

func (m *monitor) run(n *troupe.Node, db driver.Projections) {
	var members []troupe.Member
	jobs.Job{Name: "projections", Finds: "projections that are held up", Every: pollEvery}.Run(n, func(p *jobs.Pass) {
		view, began := n.View(), time.Now()
		sameMembers := slices.EqualFunc(members, view.Members, func(a, b troupe.Member) bool { return a.ID == b.ID })
		members = view.Members
		due := m.beginPass(began, view, sameMembers)
		if !due {
			return
		}
		var all []Status
		err := p.Query(func(ctx context.Context) (_ int, err error) {
			all, err = db.ListProjections(ctx, n.Name())
			return len(all), err
		})
		m.setFailure(workerID{}, err)
		if err != nil {
			return
		}
		m.take(all, began)
		m.share(sharedPoll{all, time.Since(began)})
	})
}

// beginPass updates the rosters, and reports whether this node must poll now.
func (m *monitor) beginPass(now time.Time, view *troupe.View, sameMembers bool) (due bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	signalled := sameMembers && len(view.Unreachable) == 0 // a member that has gone may have lost its last signals
	for _, p := range m.joined {
		complete := p.roster.update(view)
		signalled = signalled && complete
	}
	if !signalled {
		m.polls.doubted = now
	}
	active := m.active.Swap(false)
	if active {
		m.polls.active = now
	}
	_, hasFailed := m.failures[workerID{}]
	due = hasFailed || m.polls.isDue(now)
	if due {
		m.polls.own = now
	}
	return due
}

func (m *monitor) take(statuses []Status, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polls.take(statuses, at)
}

// share sends a result once to each member that has joined one of this node's projections.
func (m *monitor) share(result sharedPoll) {
	m.mu.Lock()
	defer m.mu.Unlock()
	informed := map[troupe.ID]bool{}
	for _, p := range m.joined {
		p.roster.share(result, informed)
	}
}

// Latest returns the latest result of [List] that this node knows, without a query. While events are written, it is up to
// 10 s old, and a call has it renewed within a second. It lacks MissedPruned, and is empty on a node that has joined no projection.
func (internals) Latest(n *troupe.Node) []Status {
	m := monitorOf(n)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polls.wanted = time.Now()
	return slices.Clone(m.polls.statuses)
}

func (m *monitor) latest(name string) (Status, time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(m.polls.statuses, func(s Status) bool { return s.Name == name }); i >= 0 {
		return m.polls.statuses[i], m.polls.at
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
func (internals) Waits(n *troupe.Node) (waits []troupe.Wait) {
	m := monitorOf(n)
	m.mu.Lock()
	defer m.mu.Unlock()
	if f, failing := m.failures[workerID{}]; failing {
		waits = append(waits, troupe.Wait{What: observe.WaitProjection, Since: f.since, Why: "reading the status of projections is failing: " + f.text})
	}
	statuses := map[string]Status{}
	for name := range m.joined {
		statuses[name] = Status{}
	}
	for _, s := range m.polls.statuses {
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
	since := m.polls.at.Add(-s.Lag)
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
	if s.Failure != "" && s.Mode != driver.ProjectionPaused {
		about.Actions = []string{"Skip"}
	}
	return troupe.Wait{What: observe.WaitProjection, About: about, Since: since, Why: fmt.Sprintf("%s, with %s unread events, %s", name, unread, why), Act: act}, true
}

func (m *monitor) failingWorkers(name string) []workerID {
	all := sorting.Collect(maps.Keys(m.failures), func(a, b workerID) int { return a.index - b.index })
	return slices.DeleteFunc(all, func(w workerID) bool { return w.projection != name })
}

func explain(s Status) (why, act string) {
	switch {
	case s.Mode == driver.ProjectionRetired:
	case s.Mode == driver.ProjectionPaused:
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
