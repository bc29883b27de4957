package workflow

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/drops"
	"github.com/troupe-go/troupe/internal/observe"
	"github.com/troupe-go/troupe/internal/printable"
	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/store"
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
	client   *entity.Client[history]
	ready    chan struct{} // closed once client is set
	counters counters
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
	m.public = &Manager{m}
	m.declared.Store(k.definition)
	m.runner = work.New(work.Config{
		Node: n, Type: TypePrefix + k.name, Parallel: k.parallel, Do: m.execute,
		Locate: func(id string) (troupe.ID, error) { return m.client.Locate(id) },
	})
	m.monitor = work.NewMonitor(m.runner, TypePrefix+k.name, fmt.Sprintf("steps of workflow %q", k.name), WaitWorkflow)
	return m
}

func (m *manager) begin() error {
	m.monitor.Publish()
	m.publish()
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

// send calls a run's entity, or inside a method posts the call with its commit.
func send[A any](ctx context.Context, m *manager, method entity.Op[history, A, entity.None], id string, arg A) error {
	if len(id) > store.MaxKey {
		return fmt.Errorf("%w: a run's ID has at most %d bytes", store.ErrBadArgument, store.MaxKey)
	}
	if entity.InMethod(ctx) {
		return method.SendDurable(ctx, m.client, id, arg)
	}
	_, err := method(ctx, m.client, id, arg)
	return err
}

func (m *manager) start(ctx context.Context, id string, input []byte) error {
	return send(entity.WithKey(ctx, ""), m, m.kind.start, id, startRequest{Input: input})
}

func (m *manager) signal(ctx context.Context, id string, e event) error {
	if !entity.InMethod(ctx) && len(id) <= store.MaxKey {
		// A refusal by the method would be stored under the key, and repeated after the start.
		if _, err := m.kind.events(entity.WithKey(ctx, ""), m.client, id, math.MaxInt32); err != nil {
			return err
		}
	}
	return send(ctx, m, m.kind.signal, id, e)
}

// result waits until a run has finished, and returns its encoded result.
func (m *manager) result(ctx context.Context, id string) ([]byte, error) {
	m.runner.Await(ctx, id, time.Second) // a watch would make a request for each step
	for u, err := range m.kind.outcome.Watch(ctx, m.client, id, none, 0) {
		switch {
		case err != nil:
			return nil, err
		case u.Deleted:
			return nil, ErrNotFound
		case u.Value.Status == Succeeded:
			return u.Value.Data, nil
		case u.Value.Status.Finished():
			return nil, errorOf(u.Value.Error)
		}
	}
	return nil, ctx.Err()
}

func (m *manager) cancel(ctx context.Context, id string) error {
	return send(ctx, m, m.kind.cancel, id, none)
}

func (m *manager) retry(ctx context.Context, id string) error {
	return send(ctx, m, m.kind.retry, id, none)
}

func (m *manager) status(ctx context.Context, id string) (Run, error) {
	return m.kind.describe(entity.WithKey(ctx, ""), m.client, id, none)
}

func (m *manager) watch(ctx context.Context, id string, after int64) iter.Seq2[entity.Update[Run], error] {
	return m.kind.summary.Watch(ctx, m.client, id, none, after)
}

func (m *manager) steps(ctx context.Context, id string) ([]StepInfo, error) {
	h, err := m.history(ctx, id)
	return stepsOf(h, func(*step) bool { return true }), err
}

func (m *manager) history(ctx context.Context, id string) (*history, error) {
	for h := new(history); ; {
		events, err := m.kind.events(ctx, m.client, id, len(h.log))
		if err != nil || len(events) == 0 {
			return h, err
		}
		for _, e := range events {
			h.apply(e)
		}
	}
}

func (m *manager) list(ctx context.Context, status Status, after int64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for next := after; next >= 0; {
			entries, last, err := m.page(ctx, status, next)
			if next = last; err != nil {
				yield(Entry{}, err)
				return
			}
			for _, e := range entries {
				if !yield(e, nil) {
					return
				}
			}
		}
	}
}

// page returns the cursor of the next page, or -1.
func (m *manager) page(ctx context.Context, status Status, after int64) (entries []Entry, next int64, err error) {
	if !slices.Contains(statuses, status) {
		return nil, -1, fmt.Errorf("%w: %.80q is not one of the statuses %v", store.ErrBadArgument, status, statuses)
	}
	due := m.kind.marker(status).UnixMicro()
	markers, err := m.node.Store().(store.Inbox).Pending(ctx, m.node.Name(), store.Position{Due: due, ID: after}, due, store.MaxPage)
	for _, marker := range markers {
		if next = marker.ID; marker.Type == TypePrefix+m.kind.name {
			entries = append(entries, Entry{marker.Entity, timeOf(marker.Sent), marker.ID})
		}
	}
	if len(markers) < store.MaxPage {
		next = -1
	}
	return entries, next, err
}
