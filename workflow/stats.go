package workflow

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store"
)

// Stats are a workflow's metrics on one node.
type Stats struct {
	// The runs whose start or end this node has committed.
	Started, Succeeded, Failed, Cancelled uint64
	// Stalled counts the stalled runs of the whole cluster, up to 1,000. It is read from the store every
	// 5 s, and is -1 until that has first succeeded.
	Stalled int
	// Terminated counts the runs whose termination this node has committed.
	Terminated uint64
	// Missed counts the due times of the [Schedule] for which this node has decided to start no run.
	Missed uint64
}

type counters struct {
	started, succeeded, failed, cancelled, terminated, missed atomic.Uint64
	stalled                                                   atomic.Pointer[stalledRuns]
}

type stalledRuns struct {
	count int
	first Entry
	cause string // of first; empty if it could not be read
}

// managers lists the workflows of a node.
type managers struct {
	mu  sync.Mutex
	all []*Manager
}

type managersKey struct{}

func managersOf(all work.Components) *managers {
	return all(managersKey{}, func() any { return new(managers) }).(*managers)
}

// Managers returns the workflows that have joined a node, by name.
func Managers(n *troupe.Node) []*Manager {
	list := managersOf(n.Component)
	list.mu.Lock()
	defer list.mu.Unlock()
	return slices.SortedFunc(slices.Values(list.all), func(a, b *Manager) int { return strings.Compare(a.Name(), b.Name()) })
}

func (m *manager) name() string {
	return m.kind.name
}

func (m *manager) stats() Stats {
	c := &m.counters
	s := Stats{c.started.Load(), c.succeeded.Load(), c.failed.Load(), c.cancelled.Load(), -1, c.terminated.Load(), c.missed.Load()}
	if found := c.stalled.Load(); found != nil {
		s.Stalled = found.count
	}
	return s
}

// count adds the start or the end of a run to the metrics, once it is committed.
func (m *manager) count(c entity.Ctx, e event) {
	var counter *atomic.Uint64
	_, starts := e.(*started)
	switch end, ends := e.(*finished); {
	case starts:
		counter = &m.counters.started
	case !ends:
		return
	case end.Status == Succeeded:
		counter = &m.counters.succeeded
	case end.Status == Terminated:
		counter = &m.counters.terminated
	case end.Status == Cancelled:
		counter = &m.counters.cancelled
	default:
		counter = &m.counters.failed
	}
	c.AfterCommit(func(context.Context) { counter.Add(1) })
}

// publish adds the workflow to its node's list and /why.
func (m *manager) publish() {
	watchUndeclared(m.node)
	list := managersOf(m.node.Component)
	list.mu.Lock()
	defer list.mu.Unlock()
	list.all = append(list.all, m.public)
	observe.Of(m.node).Reporters.Add(func() []troupe.Wait {
		name := m.kind.name
		return slices.Concat(m.stalledWaits(), m.scheduleWaits(), m.outdated.waits(name), m.blocked.waits(name), m.suspects.waits(name), m.slowed.waits(name), m.outages.waits(name), m.crowded.waits(name))
	})
	go func() {
		for pace.Sleep(m.node, 5*time.Second, m.node.Done()) {
			select {
			case <-observe.Of(m.node).Chores.Turn(m.node):
				m.findStalled()
			case <-m.node.Done():
			}
		}
	}()
}

// findStalled reads the stalled runs, without activating any. If the store fails, the old result stays.
func (m *manager) findStalled() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	all, _, err := m.page(ctx, Stalled, 0)
	if err != nil {
		return
	}
	found := &stalledRuns{count: len(all)}
	if len(all) > 0 {
		found.first = all[0]
		if old := m.counters.stalled.Load(); old != nil && old.first == found.first && old.cause != "" {
			found.cause = old.cause
		} else if h, err := m.peek(ctx, found.first.ID); err == nil && h.stall != nil {
			found.cause = printable.Text(errorText(h.stall.Error))
		}
	}
	m.counters.stalled.Store(found)
}

func (m *manager) stalledWaits() []troupe.Wait {
	found := m.counters.stalled.Load()
	if found == nil || found.count == 0 {
		return nil
	}
	count := countRuns(found.count, store.MaxPage, "stalled ")
	return []troupe.Wait{{
		What: WaitStalled, Since: found.first.Since, Act: "deploy a fix, and then run: troupe workflows retry " + m.kind.name + " ID",
		Why: fmt.Sprintf("workflow %q has %s; the first is %s: %s", m.kind.name, count, printable.Quote(found.first.ID), found.cause),
	}}
}
