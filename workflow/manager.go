package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

// A manager is the implementation of a [Manager].
type manager struct {
	public   *Manager
	kind     *kind
	declared atomic.Pointer[definition] // its function and settings; a Sandbox can replace them
	node     work.Node
	chain    observe.Chain
	warnings *drops.Log
	runner   *work.Runner
	monitor  *work.Monitor
	streams  *stream.Owner
	client   *entity.Client[history]
	ready    chan struct{} // closed once client is set
	counters counters
	mail     mail
	listing
	cache     cache
	stacks    stacks
	listeners listeners
	openings  openings
	progress  sync.Map // by work.Claim: what an execution has set and may not have stored
	audits    sync.Map // by ID, during a Replay

	outdated, blocked, suspects, slowed, outages, postponed, overlapping, crowded notes

	scheduleProblem atomic.Pointer[troupe.Wait]
}

type managerKey string

func slot(all work.Components, name string) *atomic.Pointer[manager] {
	return all(managerKey(name), func() any { return new(atomic.Pointer[manager]) }).(*atomic.Pointer[manager])
}

func managerOf(c entity.Ctx, name string) *manager {
	return slot(c.Value(work.ComponentsKey{}).(work.Components), name).Load()
}

func newManager(k *kind, n work.Node) *manager {
	m := &manager{kind: k, node: n, chain: observe.Of(n).Chain, warnings: drops.NewLog(n.Log().With(slog.String("workflow", k.name))), ready: make(chan struct{})}
	m.streams = newStreamOwner(m)
	m.public = &Manager{control{m}, m.streams.Handle()}
	m.mail, m.listing = mail{n, TypePrefix + k.name}, listing{n, TypePrefix + k.name}
	m.cache.done, m.cache.touch = n.Done(), m.touch
	m.outdated.problem, m.outdated.act = "that this node's code must not execute", "deploy the workflow's newer version, or run: troupe workflows terminate "+k.name+" ID"
	m.blocked.problem, m.blocked.act = "whose code blocks outside a step", "move what blocks into a step, or wait with Get, Sleep or Wait; the run stalls otherwise"
	m.suspects.problem = "waiting to execute apart from others, because one of them may be crashing its process"
	m.slowed.problem, m.slowed.act = "whose turns are slowed because they make no progress", "add a Sleep or a Wait to the loop, or check the length of its pause"
	m.slowed.lasting, m.slowed.valid = time.Second, 10*time.Second
	m.outages.problem, m.outages.lasting, m.outages.valid = "waiting for a codec", 2*time.Second, 3*time.Second
	m.postponed.problem, m.postponed.act = "that its schedule cannot start", "finish the deployment"
	m.postponed.valid = 3 * checkScheduleEvery
	m.overlapping.problem, m.overlapping.act = "for whose end its schedule waits", "wait, or cancel the run"
	m.overlapping.lasting, m.overlapping.valid = checkScheduleEvery, 3*checkScheduleEvery
	m.crowded.problem, m.crowded.valid = "whose sweep takes no new items", 2*checkpointEvery
	m.crowded.act = "remove the cause of the failures, or skip them; see: troupe workflows items " + k.name + " ID"
	m.declared.Store(k.definition)
	m.runner = work.New(work.Config{
		Node: n, Type: TypePrefix + k.name, Parallel: k.parallel, Do: m.execute,
		Locate: func(id string) (troupe.ID, error) { return m.client.Locate(id) },
	})
	m.monitor = work.NewMonitor(m.runner, TypePrefix+k.name, fmt.Sprintf("steps of workflow %q", k.name), WaitWorkflow)
	m.monitor.Other = func(caller string) []troupe.Wait {
		matches := func(id string) bool { return m.caller(id) == caller }
		return slices.Concat(m.blocked.waitsOf(matches), m.suspects.waitsOf(matches), m.slowed.waitsOf(matches), m.outages.waitsOf(matches), m.crowded.waitsOf(matches))
	}
	return m
}

func (m *manager) begin() error {
	m.monitor.Publish()
	m.publish()
	m.registerStart()
	go m.keepSchedule(m.kind.definition)
	return m.runner.Start()
}

func (m *manager) caller(id string) string { return TypePrefix + m.kind.name + "/" + printable.ID(id) }

func (m *manager) logStall(id string, problem error) {
	attrs := []any{slog.String("run", m.caller(id)), slog.Any("error", problem)}
	if p, ok := errors.AsType[*work.Panic](problem); ok {
		attrs = append(attrs, slog.String("stack", string(p.Stack)))
	}
	m.warnings.Warn("run stalled", "stalled", attrs...)
}

const notDeclared = "its workflow is no longer declared"

// blocker returns why this node does not execute a run, or "".
func (m *manager) blocker(h *history) string {
	switch def := m.declared.Load(); {
	case def.retired:
		return notDeclared
	case h.start.Version > def.version:
		return fmt.Sprintf("it has version %d, and waits for a node whose code is not older; this one has version %d", h.start.Version, def.version)
	}
	return ""
}

// refuses reports whether this node must not execute a run. The run keeps its marker, so a node with
// other code resumes it.
func (m *manager) refuses(id string, h *history) bool {
	problem := m.blocker(h)
	if problem != "" {
		m.outdated.note(id, problem)
	}
	return problem != ""
}

// summarize adds why this node would not execute a run.
func (m *manager) summarize(h *history) (Run, error) {
	r, err := summarize(h)
	if r.Status == Running && !m.runner.Alive(h.executions.holder()) {
		problem := m.blocker(h)
		r.Held, r.Error = problem != "", cmp.Or(problem, r.Error)
	}
	return r, err
}

// touch keeps a run's entity active, if it is on this node.
func (m *manager) touch(id string) (local bool) {
	if owner, _ := m.client.Locate(id); owner != m.node.ID() {
		return false
	}
	_, err := m.kind.events(context.Background(), m.client, id, math.MaxInt32)
	return err == nil
}

// onceStarted calls f. If that finds no run, it waits for a start that a method has committed, and calls
// f again.
func (m *manager) onceStarted(ctx context.Context, id string, f func() error) error {
	if err := f(); !errors.Is(err, ErrNotFound) {
		return err
	}
	if err := m.mail.awaitDelivery(ctx, id); err != nil {
		return err
	}
	return f()
}

func (m *manager) exists(ctx context.Context, id string) error {
	return m.onceStarted(ctx, id, func() error {
		_, err := m.kind.events(ctx, m.client, id, math.MaxInt32)
		return err
	})
}

// result waits until a run has finished, and returns its encoded result.
func (m *manager) result(ctx context.Context, id string) ([]byte, error) {
	m.runner.Await(ctx, id, time.Second) // a watch would make a request for each step
	var outcome *finished
	if owner, _ := m.client.Locate(id); owner == m.node.ID() {
		stored, _ := m.kind.outcome(ctx, m.client, id, none) // the watch meets an error again
		outcome, _ = decodeEvent(stored).(*finished)
	}
	if outcome != nil {
		return outcome.Result, errorOf(outcome.Error)
	}
	err := m.onceStarted(ctx, id, func() (err error) {
		outcome, err = m.awaitOutcome(ctx, id)
		return err
	})
	if err != nil {
		return nil, err
	}
	return outcome.Result, errorOf(outcome.Error)
}

// awaitOutcome returns [ErrNotFound] if there is no run at first, and as the outcome if it is deleted.
func (m *manager) awaitOutcome(ctx context.Context, id string) (*finished, error) {
	found := false
	for u, err := range m.kind.outcome.Watch(ctx, m.client, id, none, 0) {
		switch outcome, ended := decodeEvent(u.Value).(*finished); {
		case u.Deleted && found:
			return &finished{Error: wire.AppendError(nil, ErrNotFound)}, nil
		case u.Deleted:
			return nil, ErrNotFound
		case err != nil || ended:
			return outcome, err
		}
		found = true
	}
	return nil, cmp.Or(ctx.Err(), work.ErrStopping)
}

func (m *manager) status(ctx context.Context, id string) (r Run, err error) {
	err = m.onceStarted(ctx, id, func() (err error) {
		r, err = m.kind.describe(entity.WithKey(ctx, ""), m.client, id, none)
		return err
	})
	return r, err
}

func (m *manager) watch(ctx context.Context, id string, after int64) iter.Seq2[entity.Update[Run], error] {
	return func(yield func(entity.Update[Run], error) bool) {
		if after == 0 {
			_ = m.exists(ctx, id) // waits for a start in the inbox; the watch has its own errors
		}
		m.kind.summary.Watch(ctx, m.client, id, none, after)(yield)
	}
}

func (m *manager) steps(ctx context.Context, id string) ([]StepInfo, error) {
	h, err := m.history(ctx, id)
	if err != nil {
		return nil, err
	}
	return stepsOf(h.steps, func(*step) bool { return true }), nil
}

// history reads a run from the store.
func (m *manager) history(ctx context.Context, id string) (h *history, err error) {
	err = m.onceStarted(ctx, id, func() (err error) {
		h, err = m.peek(ctx, id)
		return err
	})
	return h, err
}

func (m *manager) peek(ctx context.Context, id string) (*history, error) {
	return peek(ctx, console.Find(m.node.Component, TypePrefix+m.kind.name), id)
}

func peek(ctx context.Context, runs *console.Type, id string) (*history, error) {
	const tries = 5 // a compaction may delete the events between two pages
	for try := 1; ; try++ {
		state, _, err := runs.Peek(ctx, id)
		if h, _ := state.(*history); err == nil && h != nil && h.status != "" {
			return h, nil
		}
		if try == tries || !errors.Is(err, persist.ErrUnreadable) {
			return nil, cmp.Or[error](err, ErrNotFound)
		}
	}
}
