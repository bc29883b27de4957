package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/store"
)

// A kind is the entity type of a workflow's runs.
type kind struct {
	*definition

	typ *entity.Type[history]

	start                entity.Op[history, startRequest, startResult]
	signal, sealedSignal entity.Op[history, storedEvent, receipt]
	signalOrStart        entity.Op[history, signalOrStart, receipt]
	terminate            entity.Op[history, string, entity.None]
	restart              entity.Op[history, restartRequest, entity.None]
	restartWithKeys      entity.Op[history, keyedRestart, entity.None]
	restore              entity.Op[history, []storedEvent, entity.None]
	describe             entity.Op[history, entity.None, Run]

	cancel, retry, wake, delete, timer, deadline entity.Op[history, entity.None, entity.None]

	claim  entity.Op[history, work.Claim, news]
	resume entity.Op[history, resumption, news]
	record entity.Op[history, progress, news]

	answered   entity.Op[history, entity.Result[entity.Raw], entity.None]
	childEnded entity.Op[history, storedEvent, entity.None]
	stop       entity.Op[history, stopRequest, entity.None]

	summary entity.ViewOp[history, entity.None, Run]
	outcome entity.ViewOp[history, entity.None, storedEvent]
	events  entity.ViewOp[history, int, []storedEvent]
	verdict entity.ViewOp[history, receipt, bool]
	settled entity.ViewOp[history, string, bool]

	openStream entity.Op[history, storedEvent, int64]

	saveSweep   entity.Op[history, sweepReport, sweepNews]
	changeItems entity.Op[history, itemRequest, int]

	ensureSchedule entity.Op[history, occurrence, occurrence]
	occur          entity.Op[history, occurrence, entity.None]
}

// claimMethod is declared by the nodes that can execute a workflow's runs.
const claimMethod = "claim"

// newKind declares the entity type of the runs. The names are stored.
func newKind(d *definition) *kind {
	k := &kind{definition: d}
	k.typ = entity.EventSourced(TypePrefix+d.name, applyStored,
		entity.Event[storedEvent]("event"), entity.Event[extendedEvent]("extended-event"), entity.Event[repeatEvent]("repeat-event"),
		entity.Event[sweepEvent]("sweep-event"), entity.SnapshotEvery(-1), entity.Purge(), entity.Attempts(10)) // so that no bad message holds a run up for a day
	k.signal = method(k, signalMethod, signalCommand.signal)
	k.sealedSignal = method(k, sealedSignalMethod, signalCommand.signal)
	k.terminate = method(k, "terminate", command.terminate)
	k.restart = method(k, "restart", command.restart)
	k.restartWithKeys = method(k, "restart-with-keys", command.restartWithKeys)
	k.restore = method(k, "restore", command.restore)
	k.describe = method(k, "describe", command.describe)
	k.cancel = method(k, "cancel", command.cancel)
	k.retry = method(k, "retry", command.retry)
	k.wake = method(k, "wake", command.wakeUp)
	k.delete = method(k, "delete", command.delete)
	k.timer = method(k, "timer", command.timer)
	k.deadline = method(k, "deadline", command.deadline)
	if !d.retired { // without the declaration, a run would lack its version and its deadline
		k.start = method(k, "start", command.startAndReport)
		k.signalOrStart = method(k, signalOrStartMethod, signalCommand.signalOrStart)
		method(k, requestMethod, startForEntity).Alias(work.RequestPrefix + requestMethod) // it keeps the request to answer it later
		k.claim = method(k, claimMethod, recorder.claim)
	}
	k.resume = method(k, "resume", recorder.resume)
	k.record = method(k, "record", recorder.record)
	method(k, "record-extended", recorder.record) // older releases have stored messages for it
	k.answered = method(k, "answered", relatives.answered)
	k.childEnded = method(k, "child-ended", relatives.childEnded)
	k.stop = method(k, "cancel-child", relatives.stop)
	k.summary = entity.View(k.typ, "summary", func(h *history, _ entity.None) (Run, error) { return summarize(h) })
	k.outcome = entity.View(k.typ, outcomeView, outcomeOf)
	k.events = entity.View(k.typ, "events", eventsOf)
	k.verdict = entity.View(k.typ, "verdict", verdictOn)
	k.settled = entity.View(k.typ, "stream-settled", streamSettled)
	k.openStream = method(k, "open-stream", streams.open)
	k.saveSweep = method(k, "save-sweep", sweeping.save)
	k.changeItems = method(k, "change-items", sweeping.changeItems)
	k.ensureSchedule = method(k, "ensure-schedule", scheduling.ensure)
	k.occur = method(k, "start-scheduled", scheduling.occur)
	if d.recurrence != nil {
		k.ensureSchedule.Alias(hasSchedule)
	}
	return k
}

// DeletedBy implements extension.Deleter.
func (*history) DeletedBy() string { return "delete" }

// CreatedBy implements extension.Creator.
func (*history) CreatedBy(method string) bool { return method == "start" }

const outcomeView = "outcome"

// PendingView implements extension.Pending.
func (h *history) PendingView() string {
	if h.status == "" || h.status.Finished() {
		return ""
	}
	return outcomeView
}

func applyStored(h *history, stored any) {
	switch e := stored.(type) {
	case extendedEvent:
		h.apply(storedEvent(e))
	case sweepEvent:
		h.apply(storedEvent(e))
	case repeatEvent:
		h.apply(storedEvent(e))
	default:
		h.apply(e.(storedEvent))
	}
}

// outcomeOf returns the run's finished event, or the zero value until it has one.
func outcomeOf(h *history, _ entity.None) (storedEvent, error) {
	if h.status == "" {
		return storedEvent{}, ErrNotFound
	} else if h.outcome == nil {
		return storedEvent{}, nil
	}
	e := *h.outcome
	if e.Status == Terminated {
		e.Status = Failed // which release 0.3.0 knows to be final
	}
	return encodeEvent(&e), nil
}

func eventsOf(h *history, from int) ([]storedEvent, error) {
	if h.status == "" {
		return nil, ErrNotFound
	}
	return h.events(min(max(from, 0), len(h.log))), nil
}

// method declares a command. A refusal is not stored under its key, because it may not hold later.
func method[C command | recorder | relatives | scheduling | signalCommand | streams | sweeping, A, R any](k *kind, name string, f func(C, A) (R, error)) entity.Op[history, A, R] {
	return entity.Method(k.typ, name, func(h *history, ctx entity.Ctx, arg A) (R, error) {
		m := managerOf(ctx, k.name)
		<-m.ready
		c, failing := command{h, ctx, m, now()}, h.isFailing()
		holder, before := h.executions.holder(), ctx.Seq()
		r, err := f(C(c), arg)
		if err != nil {
			return r, extension.Unrecorded{Err: err}
		}
		c.markFailing(failing)
		if _, own := any(C(c)).(recorder); !own && ctx.Seq() != before {
			m.listeners.of(holder).notify(ctx.Seq())
		}
		return r, nil
	})
}

func (k *kind) signalFor(e signalMessage) entity.Op[history, storedEvent, receipt] {
	if e.Codec != "" {
		return k.sealedSignal
	}
	return k.signal
}

func (k *kind) marker(s Status) time.Time { return marker(TypePrefix+k.name, s) }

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
		shardlayout.SetDefault(n.Component, TypePrefix+k.name, 128)
		s.Idle, s.Observe = cmp.Or(s.Idle, 15*time.Second), m.runner.Observer(s.Observe)
		m.cache.every = max(s.Idle/3, 0)
		return k.typ.Join(n, sharding...)
	})
}

func (k *kind) in(s *entity.Sandbox) (*Manager, error) {
	if m := slot(s.Component, k.name).Load(); m != nil && k.err == nil {
		m.declared.Store(k.definition)
		m.runner.Rescan()
		go m.keepSchedule(k.definition)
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

func (k *kind) from(ctx context.Context) *Manager {
	m := work.AwaitJoin(ctx, func(all work.Components) *atomic.Pointer[manager] { return slot(all, k.name) })
	if m == nil {
		return nil
	}
	<-m.ready
	return m.public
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
		return nil, inbox.WithRemedy(deliver.ErrNoInbox)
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
