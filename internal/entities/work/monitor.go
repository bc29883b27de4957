package work

import (
	"fmt"
	"hash/maphash"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
)

const (
	slowAttempt  = time.Second      // from which a running attempt is in /why
	maxFailing   = 10_000           // subjects whose last failure is kept
	retrySlack   = 10 * time.Second // for which a failure is kept after its retry was due
	failurePause = time.Minute      // without a failure, after which the next one begins a new problem
)

// The results of attempts, as the metrics name them.
const (
	Succeeded   = "succeeded"
	Failed      = "failed"
	Cancelled   = "cancelled"
	Interrupted = "interrupted"
)

// A Subject is a task or a step.
type Subject struct{ Name, Caller string }

// A Monitor keeps what operators see of one Runner.
type Monitor struct {
	name, noun string
	kind       troupe.WaitKind
	runner     *Runner
	// Other, if set before Publish, returns further waits of a caller.
	Other func(caller string) []troupe.Wait

	running  runningAttempts
	paces    paces
	attempts map[string]*atomic.Uint64 // by result
	// These are false only if the maps are empty. Healthy work then takes no lock.
	anyFailing, anyStuck atomic.Bool

	mu      sync.Mutex
	failing map[Subject]tracked
	stuck   map[string]tracked // by entity ID
	givenUp uint64
	// These times span the latest failures that had no failurePause between them.
	firstFailure, lastFailure time.Time
}

type tracked struct {
	observe.TaskAttempt
	until   time.Time // its timeout or its retry
	attempt *Attempt  // nil unless it is running
}

// NewMonitor returns a Monitor whose entries in /why have the given kind and call the work noun.
func NewMonitor(r *Runner, name, noun string, kind troupe.WaitKind) *Monitor {
	return &Monitor{
		name: name, noun: noun, kind: kind, runner: r,
		running: runningAttempts{seed: maphash.MakeSeed()}, failing: map[Subject]tracked{}, stuck: map[string]tracked{},
		attempts: map[string]*atomic.Uint64{Succeeded: {}, Failed: {}, Cancelled: {}, Interrupted: {}},
	}
}

// Publish adds the Monitor to its node's metrics and /why.
func (m *Monitor) Publish() {
	observed := observe.Of(m.runner.config.Node)
	observed.Tasks.Add(m)
	observed.Reporters.Add(m.waits)
}

func track(s Subject, number int, d time.Duration, err error) tracked {
	t := tracked{observe.TaskAttempt{Task: s.Name, Caller: s.Caller, Number: number, Since: time.Now()}, time.Now().Add(d), nil}
	if err != nil {
		t.Error = printable.Text(err.Error())
	}
	return t
}

// Begin records an attempt. Call end once its function has returned.
func (m *Monitor) Begin(s Subject, a *Attempt) (end func()) {
	t := track(s, a.Number, a.Timeout, nil)
	t.attempt = a
	m.running.add(s, t)
	since := t.Since
	return func() {
		m.running.remove(s, since)
		if a.inTime.Load() {
			m.paces.of(s.Name).add(since, time.Now())
		}
	}
}

func (m *Monitor) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
	m.anyFailing.Store(len(m.failing) > 0)
	m.anyStuck.Store(len(m.stuck) > 0)
}

// Count records the result of an attempt that no retry follows.
func (m *Monitor) Count(s Subject, result string) {
	m.attempts[result].Add(1)
	m.Forget(s)
}

// Retry records an attempt that is repeated after a delay. One that only polls has not failed.
func (m *Monitor) Retry(s Subject, number int, delay time.Duration, err error, polls bool) {
	if polls {
		m.Forget(s)
		return
	}
	t := track(s, number, delay, err)
	m.locked(func() {
		m.attempts[Failed].Add(1)
		if time.Since(m.lastFailure) > failurePause {
			m.firstFailure = t.Since
		}
		m.lastFailure = t.Since
		if earlier, ok := m.failing[s]; ok {
			t.Since = earlier.Since
		}
		if delete(m.failing, s); len(m.failing) < maxFailing {
			m.failing[s] = t
		}
	})
}

// Forget drops the last failure of work that was cancelled.
func (m *Monitor) Forget(s Subject) {
	if m.anyFailing.Load() {
		m.locked(func() { delete(m.failing, s) })
	}
}

// ForgetCaller does that for all the work of one caller.
func (m *Monitor) ForgetCaller(caller string) {
	if !m.anyFailing.Load() {
		return
	}
	m.locked(func() { maps.DeleteFunc(m.failing, func(s Subject, _ tracked) bool { return s.Caller == caller }) })
}

// GaveUp counts work whose result is a failure.
func (m *Monitor) GaveUp() { m.locked(func() { m.givenUp++ }) }

// Stuck records that the calls to an entity fail, or with nil that they no longer do.
func (m *Monitor) Stuck(id string, err error) {
	if err == nil && !m.anyStuck.Load() {
		return
	}
	m.locked(func() {
		old, known := m.stuck[id]
		if delete(m.stuck, id); err != nil {
			t := track(Subject{Name: id}, 0, 0, err)
			if known {
				t.Since = old.Since
			}
			m.stuck[id] = t
		}
	})
}

// Running returns the attempts that run for one caller.
func (m *Monitor) Running(caller string) (all []observe.TaskAttempt) {
	for _, t := range m.running.of(caller) {
		all = append(all, t.TaskAttempt)
	}
	return all
}

func oldest[K comparable](all map[K]tracked) (first tracked) {
	for _, t := range all {
		if first.Since.IsZero() || t.Since.Before(first.Since) {
			first = t
		}
	}
	return first
}

// Stats implements observe.TaskSource.
func (m *Monitor) Stats() observe.TaskStats {
	s := observe.TaskStats{Name: m.name, Parallel: m.runner.config.Parallel, Queued: m.runner.Queued()}
	s.Limited, s.Overflows = m.runner.Permits.counts()
	running := m.running.all()
	s.Attempts = map[string]uint64{}
	for result, count := range m.attempts {
		s.Attempts[result] = count.Load()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for subject, t := range m.failing {
		if _, runs := running[subject]; !runs && time.Since(t.until) > retrySlack { // another node has it
			delete(m.failing, subject)
		} else if t.Since.After(s.Failure.Since) {
			s.Failure = t.TaskAttempt
		}
	}
	s.Oldest = oldest(running).TaskAttempt
	s.Running, s.Failing, s.GaveUp = len(running), len(m.failing), m.givenUp
	return s
}

// WaitsOf implements observe.TaskSource. It returns at most ten.
func (m *Monitor) WaitsOf(caller string) (waits []troupe.Wait) {
	if m.Other != nil {
		waits = m.Other(caller)
	}
	waits = append(waits, m.limitWaits(caller)...)
	m.locked(func() {
		for s, t := range m.failing {
			if s.Caller == caller && len(waits) < 10 && time.Since(t.until) <= retrySlack {
				waits = append(waits, troupe.Wait{What: m.kind, Since: t.Since, Why: describe(t.TaskAttempt) + " has failed: " + t.Error, Act: retriedAdvice})
			}
		}
	})
	return waits
}

// limitWaits describes the work of one caller, or with "" of all, that waits for permits.
func (m *Monitor) limitWaits(caller string) (waits []troupe.Wait) {
	for _, b := range m.runner.Permits.backlogs(caller) {
		w := troupe.Wait{What: observe.WaitLimit, Since: time.UnixMicro(b.oldest.Since)}
		w.Why = fmt.Sprintf("%d %s wait for limit %q; the oldest is %s for %s", b.count, m.noun, b.oldest.Limit, printable.Quote(b.oldest.Name), b.oldest.Caller)
		if u := b.usage; u != nil {
			w.Why += fmt.Sprintf("; the limit has %s, and in the cluster %d hold a permit and %d wait", printable.Text(u.Numbers), u.Held, u.Waiting)
		}
		overrides, act := b.overrides()
		w.Why, w.Act = w.Why+overrides, act
		w.About = member.About{Type: "limit." + b.oldest.Limit, Held: b.count}
		if act != "" {
			w.About.Group, w.About.Actions = "pause", []string{"Resume"}
		}
		if b.withheld {
			w.Why += "; all slots of this node are busy, so it has returned its permit until one is free"
		}
		if b.problem != nil && time.Since(b.since) >= slowAttempt {
			w.What, w.Why = m.kind, w.Why+": "+printable.Text(b.problem.Error())
			w.About.Group, w.About.Actions = "", nil
			w.Act = "check that every node has joined the limit, and that all members and the database answer"
		}
		if caller != "" || time.Since(w.Since) >= slowAttempt {
			waits = append(waits, w)
		}
	}
	return waits
}

const retriedAdvice = "remove the cause of the error; the work is retried"

func describe(a observe.TaskAttempt) string {
	return fmt.Sprintf("attempt %d of %s for %s", a.Number, printable.Quote(a.Task), a.Caller)
}

func (m *Monitor) waits() (waits []troupe.Wait) {
	s := m.Stats()
	typ := m.runner.config.Type
	waits = append(m.hangingWaits(), m.limitWaits("")...)
	running := m.running.all()
	overdue := maps.Clone(running)
	maps.DeleteFunc(overdue, func(_ Subject, t tracked) bool {
		return time.Since(t.until) <= ReturnGrace || time.Since(t.Since) < slowAttempt
	})
	if len(overdue) > 0 { // an older attempt must not hide them
		running = overdue
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := oldest(running); len(running) > 0 && time.Since(t.Since) >= slowAttempt {
		w := troupe.Wait{What: observe.WaitRunning, Since: t.Since, Until: t.until, About: member.About{Type: typ}}
		w.Why = fmt.Sprintf("%d %s are running and %d are queued; the oldest is %s", s.Running, m.noun, s.Queued, describe(t.TaskAttempt))
		if time.Since(t.until) > ReturnGrace {
			w.What, w.Until = m.kind, time.Time{}
			w.Why, w.Act = w.Why+", which has timed out and still runs", "make the function return when its context ends"
		}
		waits = append(waits, w)
	}
	if s.Failing > 0 {
		since := m.firstFailure // the work that failed first may have ended
		if t := oldest(m.failing); len(m.failing) > 0 && t.Since.Before(since) {
			since = t.Since
		}
		waits = append(waits, troupe.Wait{
			What: m.kind, Since: since, Act: retriedAdvice, About: member.About{Type: typ, Status: "failing", Held: s.Failing},
			Why: fmt.Sprintf("%s are failing (%d now); the latest is %s: %s", m.noun, s.Failing, describe(s.Failure), s.Failure.Error),
		})
	}
	if t := oldest(m.stuck); len(m.stuck) > 0 && time.Since(t.Since) >= slowAttempt {
		waits = append(waits, troupe.Wait{
			What: m.kind, Since: t.Since, About: member.About{Type: typ, ID: t.Task, Held: len(m.stuck)},
			Why: fmt.Sprintf("%d %s %s; the first is %s: %s", len(m.stuck), m.noun, observe.CannotStore, printable.Quote(t.Task), t.Error),
		})
	}
	return waits
}
