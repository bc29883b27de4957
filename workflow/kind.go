package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/work"
	"github.com/troupe-go/troupe/store"
)

// A kind is the entity type of a workflow's runs.
type kind struct {
	*definition

	typ        *entity.Type[history]
	start      entity.Op[history, startRequest, entity.None]
	signal     entity.Op[history, event, entity.None]
	cancel     entity.Op[history, entity.None, entity.None]
	retry      entity.Op[history, entity.None, entity.None]
	restore    entity.Op[history, []event, entity.None]
	describe   entity.Op[history, entity.None, Run]
	claim      entity.Op[history, work.Claim, news]
	record     entity.Op[history, progress, news]
	timer      entity.Op[history, entity.None, entity.None]
	answered   entity.Op[history, entity.Result[entity.Raw], entity.None]
	childEnded entity.Op[history, event, entity.None]
	summary    entity.ViewOp[history, entity.None, Run]
	outcome    entity.ViewOp[history, entity.None, event]
	events     entity.ViewOp[history, int, []event]
}

// newKind declares the entity type of the runs. The names are stored.
func newKind(d *definition) *kind {
	k := &kind{definition: d}
	k.typ = entity.EventSourced(TypePrefix+d.name, func(h *history, e any) { h.apply(e.(event)) },
		entity.Event[event]("event"), entity.SnapshotEvery(-1), entity.Purge())
	k.start = method(k, "start", command.start)
	k.signal = method(k, "signal", command.signal)
	k.cancel = method(k, "cancel", command.cancel)
	k.retry = method(k, "retry", command.retry)
	k.restore = method(k, "restore", command.restore)
	k.describe = method(k, "describe", command.describe)
	k.claim = method(k, "claim", command.claim)
	k.record = method(k, "record", command.record)
	k.timer = method(k, "timer", command.timer)
	k.answered = method(k, "answered", command.answered)
	k.childEnded = method(k, "child-ended", command.childEnded)
	method(k, cancelChild, command.cancelQuietly)
	k.summary = entity.View(k.typ, "summary", func(h *history, _ entity.None) (Run, error) { return summarize(h) })
	k.outcome = entity.View(k.typ, "outcome", func(h *history, _ entity.None) (event, error) {
		if h.status == "" {
			return event{}, ErrNotFound
		}
		return h.outcome, nil
	})
	k.events = entity.View(k.typ, "events", func(h *history, from int) ([]event, error) {
		if h.status == "" {
			return nil, ErrNotFound
		}
		return page(h.log[min(max(from, 0), len(h.log)):]), nil
	})
	return k
}

const cancelChild = "cancel-child"

func method[A, R any](k *kind, name string, f func(command, A) (R, error)) entity.Op[history, A, R] {
	return entity.Method(k.typ, name, func(h *history, c entity.Ctx, arg A) (R, error) {
		m := managerOf(c, k.name)
		<-m.ready
		return f(command{h, c, m}, arg)
	})
}

// marker returns the due time of the reminders that list the runs with a status.
func (k *kind) marker(s Status) time.Time {
	return work.Marker(TypePrefix + k.name).Add(time.Duration(slices.Index(statuses, s)) * time.Microsecond)
}

func (k *kind) encodeStart(r startRequest) (entity.Encoded, error) {
	call, _, err := k.start.Encode(r)
	return call, err
}

func (k *kind) join(n *troupe.Node, sharding []entity.Sharding) (*Manager, error) {
	sharding = slices.Clone(sharding)
	if len(sharding) == 0 {
		sharding = []entity.Sharding{{}}
	}
	return k.open(n, func(m *manager) (*entity.Client[history], error) {
		s := &sharding[0]
		s.Shards, s.Idle, s.Observe = cmp.Or(s.Shards, 128), cmp.Or(s.Idle, 15*time.Second), m.runner.Observer(s.Observe)
		return k.typ.Join(n, sharding...)
	})
}

func (k *kind) in(s *entity.Sandbox) (*Manager, error) {
	if m := slot(s.Component, k.name).Load(); m != nil && k.err == nil {
		m.declared.Store(k.definition)
		return m.public, nil
	}
	return k.open(s.Node(), func(*manager) (*entity.Client[history], error) { return k.typ.In(s) })
}

func (k *kind) on(c entity.Ctx) *Manager {
	if m := managerOf(c, k.name); m != nil {
		return m.public
	}
	return nil
}

// open starts the workflow's manager on a node. join joins the entity type.
func (k *kind) open(n work.Node, join func(*manager) (*entity.Client[history], error)) (_ *Manager, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("workflow %q: %w", k.name, err)
		}
	}()
	_, hasInbox := n.Store().(store.Inbox)
	switch _, hasReminders := n.Store().(store.Reminders); {
	case k.err != nil:
		return nil, k.err
	case !hasInbox:
		return nil, deliver.ErrNoInbox
	case !hasReminders:
		return nil, deliver.ErrNoReminders
	}
	m := newManager(k, n)
	if !slot(n.Component, k.name).CompareAndSwap(nil, m) {
		return nil, errors.New("it is already joined on this node")
	}
	defer close(m.ready)
	if m.client, err = join(m); err != nil {
		slot(n.Component, k.name).Store(nil)
		return nil, err
	}
	return m.public, m.begin()
}
