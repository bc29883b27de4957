package dispatch

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/store/driver"
)

// cleanupWithin is how long an entity waits for the cleanup of OnActivate, which would otherwise
// hold up its whole shard.
const cleanupWithin = 5 * time.Second

// A liveEntity adds connections, activation and moves to an entity. One whose type declares none of
// these becomes live only with its first connection, or in memory with its first watch, so that the
// others stay small.
//
// It is inactive at first. It becomes active before its first method, view or presence function, by
// running the function of OnActivate. A deletion makes it inactive again, and so does an undo that
// has cleared what that function had set.
type liveEntity struct {
	host  *base
	actor *actor.Ctx[message.Message]

	// Exactly one of these is set.
	durable *incarnation
	memory  *memoryEntity

	used    bool   // it has had a message, so that of a move would come too late
	active  bool   // OnActivate has succeeded, and no deletion has followed
	cleanup func() // what OnActivate has returned; may be nil
	filled  bool   // OnActivate has set unstored fields of a durable state

	// These are as of the last call of follow.
	deleted int64 // see lastDeletion
	absent  bool
}

func (e *incarnation) newLive(a *actor.Ctx[message.Message]) *liveEntity {
	return (&liveEntity{host: &e.host.base, actor: a, durable: e}).attach()
}

func (h *MemoryHost) newLive(a *actor.Ctx[message.Message], state any) *liveEntity {
	return (&liveEntity{host: &h.base, actor: a, memory: newMemoryEntity(h, state)}).attach()
}

// attach completes a new live entity, and has the actor call stop when it ends.
func (l *liveEntity) attach() *liveEntity {
	l.deleted, l.absent = l.lastDeletion(), l.durable.isAbsent()
	actorhook.Finally(l.actor, l.stop)
	return l
}

// start returns the behavior of a starting entity. It activates the entity, unless a move is about
// to bring its state and its connections.
func (l *liveEntity) start() (_ actor.Behavior[message.Message], err error) {
	if first, _ := firstMessage(l.actor); first.Method != message.MoveMethod && !l.durable.erasesNothing(&first) {
		err = l.activate(first.Callers)
	}
	return l.handle, err
}

// become is start for an entity that is already handling m.
func (l *liveEntity) become(m message.Message) error {
	l.actor.Become(l.handle)
	return l.handle(l.actor, m)
}

// handle is the behavior. If the first message is no move, the connections may have missed pushes,
// so their table is restarted.
func (l *liveEntity) handle(a *actor.Ctx[message.Message], m message.Message) (err error) {
	if message.ProbeOf(&m) != nil {
		return errNoLoan
	}
	if !l.used && m.Method != message.MoveMethod {
		l.used = true
		l.host.Tables.Restart(a.Name(), l.ownership())
	}
	if handle := reservedFor(a, &m).live; handle != nil {
		err = handle(l, running.New(l.host.Site, a, &m))
	} else {
		err = l.call(m)
	}
	created := l.follow()
	if created && err == nil {
		err = l.activate(nil)
	}
	return err
}

// follow reacts to a deletion, a creation or an undo since its last call. It reports whether the
// entity has come to exist, and so needs an activation.
func (l *liveEntity) follow() (created bool) {
	undone := l.durable != nil && l.durable.entity.TakeUndone()
	if undone && l.filled || l.lastDeletion() != l.deleted {
		l.deactivate()
	}
	recreated := l.durable != nil && l.lastDeletion() != l.deleted && l.durable.existingState() != nil
	created = recreated || l.absent && !l.durable.isAbsent()
	if created {
		l.host.Tables.Wake(l.actor.Name()) // the presence function has not had the earlier connections
	}
	l.deleted, l.absent = l.lastDeletion(), l.durable.isAbsent()
	return created
}

// prepare activates an entity that a transaction has deleted or created during the current message.
// l may be nil.
func (l *liveEntity) prepare() error {
	if l == nil {
		return nil
	}
	l.follow()
	return l.activate(nil)
}

// lastDeletion returns the sequence number of the entity's last deletion, or 0.
func (l *liveEntity) lastDeletion() int64 {
	if l.durable == nil {
		return l.memory.deleted
	}
	_, deleted := l.durable.entity.Seq()
	return deleted
}

// ownership identifies this node's ownership of a durable entity that has connections. If it is the
// same after a passivation, no other node can have sent pushes meanwhile. It is zero in memory and
// in a Sandbox.
func (l *liveEntity) ownership() driver.Epoch {
	if l.durable == nil || !l.host.Tables.Has(l.actor.Name()) {
		return driver.Epoch{}
	}
	owner, err := shardhook.OwnerOf(l.actor)
	if err != nil {
		return driver.Epoch{}
	}
	return owner.Owned().Epoch
}

// call handles a method, a view or a watch.
func (l *liveEntity) call(m message.Message) error {
	if l.memory != nil {
		l.memory.timers.NoteFired(l.actor, m)
	}
	if l.durable.erasesNothing(&m) {
		return l.durable.dispatch(l, l.actor, m)
	}
	err := l.activate(m.Callers)
	switch {
	case l.durable != nil && err != nil:
		return requeue(l.actor, err)
	case l.durable != nil:
		return l.durable.dispatch(l, l.actor, m)
	case err != nil:
		running.New(l.host.Site, l.actor, &m).Reply(nil, err)
	default:
		l.host.admit(l.actor, func() { l.memory.handle(running.New(l.host.Site, l.actor, &m)) })
	}
	return nil
}

// activate runs the function of OnActivate, unless the entity is active or absent. callers are the
// entities that wait for this one, which the function must not call.
func (l *liveEntity) activate(callers []string) error {
	if l.active || l.host.Type.Activate == nil || l.durable.isAbsent() {
		return nil
	}
	c := running.New(l.host.Site, l.actor, &message.Message{Method: "OnActivate", Callers: callers})
	state, check, err := l.prepareActivation(c)
	if err == nil && l.durable != nil {
		if stopped := l.durable.entity.AwaitOwnership(); stopped != nil {
			return stopped
		}
	}
	before := erased.Elem(state)
	if err == nil {
		err = c.Guard(func() error {
			cleanup, err := l.host.Type.Activate(state, c.Handle())
			if err == nil {
				l.cleanup = cleanup
			}
			if l.cleanup != nil {
				actorhook.MarkOpen(l.actor)
			}
			return err
		})
	}
	if check.Changed(state) || c.Deleted {
		err = cmp.Or(err, errors.New("it must not change stored state or delete the entity; do that in a method or a timer"))
	}
	if err != nil {
		l.deactivate()
		return callerr.UnhandledError{Err: engine.Portable(fmt.Errorf("OnActivate of %s: %w", c.Describe(), engine.MarkDefect(err)), true)}
	}
	if l.durable != nil {
		l.durable.entity.AcceptEmpties() // the check does not see those that omitempty leaves out
	}
	l.active = true
	l.filled = l.durable != nil && !reflect.DeepEqual(before, erased.Elem(state))
	c.Succeeded()
	for _, f := range c.Effects() {
		f(l.actor)
	}
	return nil
}

// prepareActivation returns the state, and for a durable entity a check that its stored part stays
// as it is. It waits for the earlier commits, because the function has no commit behind which its
// effects could wait.
func (l *liveEntity) prepareActivation(c *running.Call) (state any, check *statecheck.Check, err error) {
	if l.durable == nil {
		c.Sequence, c.Timers = l.memory.change(l.actor.Name()), l.memory.timers
		return l.memory.state, nil, nil
	}
	e := &l.durable.entity
	e.TakeUndone() // an earlier undo does not concern this activation
	c.Sequence, _ = e.Seq()
	state = e.State()
	return state, statecheck.New(l.host.Type.State, l.host.stateCodec, state), e.Sync()
}

// deactivate runs the cleanup on its own goroutine, so that neither a panic nor a hang can stop the
// actor from ending.
func (l *liveEntity) deactivate() {
	cleanup := l.cleanup
	l.active, l.cleanup, l.filled = false, nil, false
	if cleanup == nil {
		return
	}
	ended := make(chan any, 1)
	go func() {
		defer func() { ended <- recover() }()
		cleanup()
	}()
	var problem any
	select {
	case problem = <-ended:
	case <-time.After(cleanupWithin):
		problem = fmt.Sprint("it has not returned within ", cleanupWithin)
	}
	if problem != nil {
		l.host.Warnings.Warn("the cleanup of OnActivate has failed", "cleanup", slog.String("entity", l.actor.Self().String()), slog.Any("error", problem))
	}
}

// stop runs after the entity's last commit. In a handoff, the connections and the state move on,
// before the application's cleanup can change the state. After a passivation the connections just
// wait. After any other end they may have missed something, so the entity is woken again.
func (l *liveEntity) stop() {
	defer l.deactivate()
	tables, id := l.host.Tables, l.actor.Name()
	intact := l.actor.Stopping() != actor.Failed
	if l.durable != nil && intact {
		intact = l.durable.entity.Sync() == nil
	}
	if l.memory != nil {
		defer l.memory.stop(id, l.actor.Stopping())
	}
	switch {
	case !l.used:
	case intact && l.actor.Draining():
		l.depart()
	case intact && l.actor.Stopping() == actor.Passivated:
		tables.Suspend(id, l.ownership())
	default:
		tables.Wake(id)
	}
}
