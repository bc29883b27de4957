package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// An Entity is the durable state of one actor incarnation. Only that actor may call its methods, apart from Sync.
//
// Its image runs ahead of the store: it is the stored state, plus the applied changes that the gate holds, plus at most
// one open change, of a running command or of a branch. Four rules keep that safe:
//
//  1. Only the open change can be undone. One that the store may refuse stays open until its commit has an outcome.
//  2. No output leaves the gate before all changes that its command has seen are durable.
//  3. The entity has one write on its way to the store at a time.
//  4. If an applied change is not committed, or an outcome stays unknown, the gate fails for good. No handler runs after
//     that, and the next incarnation loads the state.
type Entity struct {
	gate   gate
	keys   keyFilter
	image  image
	weight *weight // may be nil
}

// A phase says what an entity's image stands for, unless its gate has failed.
type phase uint8

const (
	loaded      phase = iota
	presumedNew       // it was not loaded; its first commit checks that nothing is stored
	inBranch          // the open change is that of a [Branch], and the gate is idle
)

// An Actor is an *actor.Ctx of any message type.
type Actor interface {
	admission.Actor
	Values() context.Context
	MessageContext() context.Context
	BeginBackground()
	EndBackground(error)
}

// A change is what commands have done since a position.
type change struct {
	before    position
	write     driver.Write
	onSuccess []func()
}

// Start recovers a zero Entity.
func (e *Entity) Start(a Actor, j *Journal, owner driver.Owner, id string, hint Hint) (err error) {
	if s := owner.Owned().Shard; s != j.ring.Shard(s.ID) {
		return fmt.Errorf("persist: model %q must have the name of its entity type, %q", j.ring.Type, s.Type)
	}
	g, presumed := &e.gate, false
	g.stream = stream{Journal: j, actor: a, owner: owner, entity: store.EntityKey(id)}
	j.Admission.Memory.Started(a)
	if region := admission.CellOf(a).Region(); region != nil {
		region.DeclareRequeues()
	}
	if hint.ReportSize != nil {
		weightOf(e).footprint.Report = hint.ReportSize
	}
	if hint.New {
		e.image.snapshot, presumed = j.creations.presume()
	}
	if presumed {
		g.phase, g.pruned, e.image.state = presumedNew, e.image.snapshot, j.model.State.New()
		return cmp.Or(j.retryBriefly(a, g.prepare), e.image.markSaved(j.model))
	}
	permit, err := j.Admission.AdmitLoad(a)
	if err != nil {
		return err
	}
	if permit != nil {
		defer func() { weightOf(e).loadPermit = permit.Loaded() }()
	}
	r, err := e.load(newKeyRead(j, hint.Key), permit)
	if err == nil {
		saveAfterReplay(e, &r)
		err = e.AwaitOwnership()
	}
	return err
}

// AwaitOwnership follows a wait for the store, in which the node may have lost the entity. It blocks
// while the node is paused, and fails if the entity has been stopped. The application's code would
// otherwise begin beside the next owner.
func (e *Entity) AwaitOwnership() error {
	a := e.gate.actor
	if running := admission.CellOf(a).AwaitResume(); !running {
		return fmt.Errorf("%w%.0w", context.Canceled, extension.ErrUnwanted)
	}
	return nil
}

// load takes the permit of the message that has started the entity. Both arguments may be nil.
func (e *Entity) load(read *keyRead, permit *admission.Permit) (recovery, error) {
	g := &e.gate
	r, err := load(g.actor, &g.stream, read, nil, permit)
	e.image = r.image
	resize(e, r.bytes)
	noteSkipped(e, r.skipped)
	if err == nil && read != nil {
		e.keys.learn(g.seed, read)
	}
	return r, err
}

// admit asks admission control about the actor's current message.
func (e *Entity) admit(needsPlace bool) (_ *admission.Permit, admitted bool) {
	request := admission.Request{NeedsPlace: needsPlace, FromLoad: takeLoadPermit(e)}
	return e.gate.Admission.Admit(e.gate.actor, request)
}

// Load reads an entity that was presumed to be new. If it cannot, the entity fails.
func (e *Entity) Load() {
	g := &e.gate
	if g.phase != presumedNew {
		return
	}
	g.phase, g.pruned = loaded, 0
	g.creations.missed()
	_, err := e.load(nil, nil)
	g.abort(err)
}

// State returns a pointer to the state, which may have uncommitted changes.
func (e *Entity) State() any { return e.image.state }

// Seq returns the sequence number of the state, and that of the entity's last deletion or 0.
func (e *Entity) Seq() (seq, deleted int64) { return e.image.seq, e.image.origin }

// Floor is persist.Entity.Floor.
func (e *Entity) Floor() int64 { return e.image.floor() }

// Sync waits until all applied changes are durable.
func (e *Entity) Sync() error { return e.gate.sync() }

// EndLinger starts a commit that waits for the next command. Call it if that command cannot join the commit.
func (e *Entity) EndLinger() {
	g := &e.gate
	g.mu.Lock()
	r := g.flying
	g.mu.Unlock()
	if r != nil {
		g.endLinger(r)
	}
}

// TakeUndone reports whether an undo has replaced the state since the last call, which clears its unstored fields.
func (e *Entity) TakeUndone() (undone bool) {
	undone, e.gate.undone = e.gate.undone, false
	return undone
}

// ExpectUndo has the entities of the type keep what they need for an undo.
func (e *Entity) ExpectUndo() { e.gate.undoes.CompareAndSwap(false, true) }

// Read is [Entity.Handle] for a function that changes nothing.
func (e *Entity) Read(read func() ([]byte, error), h Handler) error {
	permit, admitted := e.admit(false)
	if !admitted {
		return nil
	}
	permit.Release()
	o := output{identified: true, lingers: true, replier: h, permit: permit}
	err := e.gate.usable()
	if err == nil {
		o.data, o.err = read()
	}
	e.gate.abort(err)
	return e.gate.hold(h, driver.Write{After: e.image.seq}, o, nil)
}

// Handle takes the actor's current message through its [command]. Nothing else repeats a handler.
func (e *Entity) Handle(cmd Command, h Handler) error {
	c := command{Command: cmd, entity: e, handler: h, sender: e.gate.actor, delivery: delivery{inbox.Current(e.gate.actor)}}
	c.unmerged = e.gate.unmerged.has(e.gate.entity)
	admitted := c.awaitAdmission()
	if !admitted {
		return nil
	}
	defer c.permit.Release()
	if c.isStored() {
		c.Command = c.delivery.command(cmd)
		c.delivery.Trace = e.gate.actor.Values()
		defer c.delivery.countPanic()
	}
	for {
		again, err := c.attempt()
		if err != nil {
			return err
		}
		if !again {
			return e.gate.hold(h, c.write, c.out, c.failure)
		}
	}
}

// open begins a change.
func (e *Entity) open() change {
	g, im := &e.gate, &e.image
	if g.phase == loaded && g.model.Apply != nil && g.undoes.Load() {
		if im.checkpoint == nil {
			im.checkpoint = new(checkpoint)
		}
		im.checkpoint.renew(g.model, im)
	}
	return change{before: im.position, write: driver.Write{After: im.seq}}
}

// apply ends a change that will not be undone.
func (e *Entity) apply(c *change) {
	e.image.checkpoint.add(c.write.Snapshot, c.write.Events)
	resizeAfter(e, c)
	for _, f := range c.onSuccess {
		f()
	}
}

// undo ends a change, and restores the state before it. That includes the earlier calls of a branch, which may be nil.
// dirty means that the state has changed without an event. It waits for the codec, because a restart would end the entity's timers.
func (e *Entity) undo(c *change, within *Branch, dirty bool) {
	g, im := &e.gate, &e.image
	dirty = dirty || im.seq != c.before.seq
	if g.model.Apply == nil {
		data, err := g.model.encodeState(im.state)
		dirty = err != nil || string(data) != c.before.saved || im.origin != c.before.origin
	}
	im.position = c.before
	if !dirty || g.phase == presumedNew { // the latter is loaded next
		return
	}
	g.undone = true
	if within != nil {
		within.undone = true
		_ = within.Flush() // restore may read the store, and any outcome will do
	}
	g.abort(g.outage.await(g.actor, func() error {
		r, err := e.restore()
		if err == nil && within != nil && g.model.Apply != nil {
			err = r.advance(within.write.Snapshot, within.write.Events)
		}
		im.setState(g.model, r.state)
		return err
	}))
	c.before = im.position
}

// restore rebuilds the state without the open change. It reads the store only for events without a usable checkpoint.
func (e *Entity) restore() (r recovery, err error) {
	g, im := &e.gate, &e.image
	r = newRecovery(g.model)
	if g.model.Apply == nil {
		_, err = g.model.state.Decode([]byte(im.saved), r.state)
		return r, err
	}
	if c := im.checkpoint; c != nil && c.complete {
		err = r.advance(c.snapshot, c.events)
		if err == nil || codecwait.Is(err) {
			return r, err
		}
	}
	e.ExpectUndo()
	err = cmp.Or(g.sync(), g.awaitOrphan(), g.outdated())
	if err == nil {
		r, err = load(g.actor, &g.stream, nil, &checkpoint{complete: true}, nil)
	}
	if err == nil {
		im.checkpoint = r.checkpoint
	}
	if err == nil && g.phase == loaded { // a purge may have removed the entity
		im.position = r.position
	}
	return r, err
}
