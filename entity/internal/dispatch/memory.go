package dispatch

import (
	"reflect"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

// A MemoryHost runs the entities of a type that stores nothing. It cannot undo a method, so the
// changes of one that fails stay.
type MemoryHost struct {
	base
	movedStates *engine.StateCodec // nil without KeepOnMove
}

// NewMemoryHost returns the host of an in-memory type. movedStates is nil without KeepOnMove.
func NewMemoryHost(n inbox.Node, env Env, movedStates *engine.StateCodec) *MemoryHost {
	h := &MemoryHost{base{Env: env, admission: admission.New(n, env.Name)}, movedStates}
	h.admission.Policy = admissionPolicy{Site: env.Site}
	return h
}

// Start is shard.Type.Start. A plain entity is only a closure over its state, which keeps an idle
// one small.
func (h *MemoryHost) Start(a *actor.Ctx[message.Message]) (actor.Behavior[message.Message], error) {
	if err := h.awaitJoin(a); err != nil {
		return nil, err
	}
	state := h.Type.State.New()
	h.Waiters.Wake(a.Name())           // they have waited since a passivation; see memoryEntity.stop
	if h.needsLive(a) || h.Remembers { // a remembered entity must notice its deletion
		return h.newLive(a, state).start()
	}
	return func(a *actor.Ctx[message.Message], m message.Message) error {
		if isForLive(a, &m) || strings.HasPrefix(m.Method, message.WatchPrefix) {
			return h.newLive(a, state).become(m)
		}
		h.admit(a, func() {
			c := running.Lend(h.Site, a, &m)
			h.handle(state, c, h.invoke)
			c.TakeBack()
		})
		return nil
	}, nil
}

// handle runs a method, applies what it has collected, and replies. There is no commit to wait for.
func (h *MemoryHost) handle(state any, c *running.Call, invoke invoker) (succeeded bool) {
	data, err := invoke(state, c)
	if err != nil && c.IsOneWay() {
		data, err = h.awaitArgument(state, c, err)
	}
	if err == nil {
		if c.Deleted {
			reflect.ValueOf(state).Elem().SetZero()
		}
		c.Succeeded()
		for _, f := range c.Effects() {
			f(c.Actor)
		}
		if c.Deleted {
			h.Tables.Deleted(c.Actor.Name())
		}
	}
	observe.Reject(c.Actor.Values(), err)
	c.Reply(data, err)
	return err == nil
}

// awaitArgument repeats a one-way call that has failed only because the codec was unavailable for
// its argument. No sender would repeat it.
func (h *MemoryHost) awaitArgument(state any, c *running.Call, failure error) (data []byte, err error) {
	if !callerr.IsUnhandled(failure) || !codecwait.Is(failure) {
		return nil, failure
	}
	m := h.Type.Method(c.Message.Method)
	if err := codecwait.Retry(c.Actor, nil, func() error { return spec.Decode(m.Args, message.Argument(&c.Message), m.Argument.New()) }); err != nil {
		return nil, err
	}
	c.Reset()
	return h.invoke(state, c)
}

// A memoryEntity is the state of a live in-memory entity. It counts its methods, so that it can be
// watched.
type memoryEntity struct {
	host    *MemoryHost
	state   any
	seq     int64              // rises with each method
	deleted int64              // the sequence number of the last deletion, or 0
	timers  running.KeptTimers // nil without KeepTimers
	watched bool               // it has had a watch
}

// newMemoryEntity counts from the time in microseconds, so that no cursor from an earlier start of
// the entity matches.
func newMemoryEntity(h *MemoryHost, state any) *memoryEntity {
	e := &memoryEntity{host: h, state: state, seq: max(time.Now().UnixMicro(), h.Waiters.LastSeq()+1)}
	if h.Type.Settings.KeepTimers {
		e.timers = running.KeptTimers{}
	}
	return e
}

// handle takes a method, a view or a watch.
func (e *memoryEntity) handle(c *running.Call) {
	view, watches := strings.CutPrefix(c.Message.Method, message.WatchPrefix)
	switch m := e.host.Type.Method(c.Message.Method); {
	case m == nil && watches:
		c.Message.Method = view
		e.watch(c)
	case m == nil || m.View:
		e.host.handle(e.state, c, e.host.invoke)
	default:
		e.run(c, e.host.invoke)
	}
}

// run runs a method. One that fails counts too, because its changes stay.
func (e *memoryEntity) run(c *running.Call, invoke invoker) {
	seq := e.change(c.Actor.Name())
	if e.host.Type.IsLive() {
		c.Sequence, c.Timers = seq, e.timers
	}
	succeeded := e.host.handle(e.state, c, invoke)
	if succeeded && c.Deleted {
		e.deleted = e.seq
		clear(e.timers)
		e.forget(c.Actor)
	}
}

// change returns the next sequence number. The watchers ask again, and are answered after the
// current message.
func (e *memoryEntity) change(id string) int64 {
	e.seq++
	e.host.Waiters.Wake(id)
	return e.seq
}

// watch answers a watcher, or has it wait for a change. A deletion is reported only to one whose
// cursor is from before it.
func (e *memoryEntity) watch(c *running.Call) {
	e.watched = true
	r, err := e.host.watchRequestOf(c)
	var data []byte
	switch {
	case err != nil:
	case r.After == e.seq:
		err = e.host.Waiters.Add(c.Actor.Name(), message.ReplyOf(&c.Message))
		if err == nil {
			return
		}
	case 0 < r.After && r.After < e.deleted:
		data, err = answerWatch(e.host.invoke, e.state, c, r, message.Change{Seq: e.seq, Deleted: e.deleted})
	default:
		data, err = answerWatch(e.host.invoke, e.state, c, r, message.Change{Seq: e.seq})
	}
	c.Reply(data, err)
}

// stop has the watchers ask the entity's next start. After a passivation they instead wait until
// something else starts it, or else evictions would never end.
func (e *memoryEntity) stop(id string, reason actor.StopReason) {
	e.host.Waiters.RaiseSeq(e.seq)
	if reason != actor.Passivated {
		e.host.Waiters.Wake(id)
	}
}
