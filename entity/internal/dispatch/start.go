package dispatch

import (
	"cmp"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

// Start is shard.Type.Start.
func (h *DurableHost) Start(a *actor.Ctx[message.Message]) (actor.Behavior[message.Message], error) {
	return h.StartSized(a, nil)
}

// StartSized is shard.Type.StartSized. It loads the entity, and returns its first behavior. size
// may be nil.
func (h *DurableHost) StartSized(a *actor.Ctx[message.Message], size func(int64)) (actor.Behavior[message.Message], error) {
	if err := h.awaitJoin(a); err != nil {
		return nil, err
	}
	first, stored := firstMessage(a)
	hint := h.hint(first, stored)
	hint.ReportSize = size
	e, err := h.load(a, hint)
	forBuild := first.Method == message.IndexMethod
	switch {
	case hint.New:
		return e.handleFirst, err
	case engine.IsDamage(err) && e.awaitsRepair(a):
		return (&standIn{of: e, cause: err}).handle, e.entity.StandIn()
	case err == nil && !forBuild: // a build writes the entries itself
		err = e.mendEntries(a)
	}
	if err != nil {
		return e.handle, err
	}
	return e.begin(a, chooseStart(startFacts{
		forBuild:    forBuild,
		remembered:  h.Remembers,
		forgotten:   h.Remembers && (e.isDeleted() || e.isAbsent()) && !hasQueued(a, nil),
		connected:   h.Tables.Has(a.Name()),
		liveType:    h.Type.IsLive(),
		repairFirst: h.Type.Activate != nil && queuedRepair(a),
	}))
}

// startFacts decide how an entity starts once it has been loaded.
type startFacts struct {
	forBuild    bool // the build of an index has started it
	remembered  bool // its shard remembers it until it stops
	forgotten   bool // it is remembered, although it is deleted or absent, and it has no message
	connected   bool // it has connections
	liveType    bool // see spec.Type.IsLive
	repairFirst bool // it has an activation function, and a repair waits in its mailbox
}

// A startWay is the first behavior of a loaded entity.
type startWay uint8

const (
	startPlain         startWay = iota // see incarnation.handle
	startLive                          // see liveEntity
	startForBuild                      // see incarnation.wokenByBuild
	startToBeForgotten                 // see incarnation.forgetUnlessUsed
	startForRepair                     // see incarnation.startDespiteActivation
)

func chooseStart(f startFacts) startWay {
	switch {
	case f.forBuild && !f.remembered && !f.connected: // it stops afterwards, so it must have neither
		return startForBuild
	case f.forgotten:
		return startToBeForgotten
	case f.repairFirst:
		return startForRepair
	case f.liveType || f.connected:
		return startLive
	}
	return startPlain
}

// begin carries out a way to start.
func (e *incarnation) begin(a *actor.Ctx[message.Message], way startWay) (actor.Behavior[message.Message], error) {
	switch way {
	case startForBuild:
		return e.wokenByBuild(), nil
	case startToBeForgotten:
		return e.forgetUnlessUsed(a), nil
	case startForRepair:
		e.passivateIfMissing(a)
		return e.startDespiteActivation(a)
	case startLive:
		e.passivateIfMissing(a)
		return e.newLive(a).start()
	default:
		e.passivateIfMissing(a)
		return e.handle, nil
	}
}

// load reads an entity's state, unless the hint says that it is new. The incarnation is not nil
// after an error, because a repair may still need it.
func (h *DurableHost) load(a *actor.Ctx[message.Message], hint engine.Hint) (*incarnation, error) {
	e := &incarnation{host: h, expiry: h.newExpiry()}
	owner, err := h.ownerOf(a)
	if err != nil {
		return e, err
	}
	return e, e.entity.Start(a, h.journal, h.indexes.Guard.Before(owner), a.Name(), hint)
}

// hint tells the engine what it can save for the message that starts an entity. It can look up the
// message's key together with the state. If the message usually creates its entity, it can skip the
// load, and let the commit check that the entity is new. stored is nil unless the message comes
// from the inbox.
func (h *DurableHost) hint(m message.Message, stored *inbox.Delivery) (hint engine.Hint) {
	prefix, name := message.SplitMethod(m.Method)
	method := h.Type.Method(name)
	if method == nil || method.View {
		return hint
	}
	hint.Key = m.Key
	awaited := false
	if stored != nil {
		hint.Key, awaited = cmp.Or(m.Key, stored.Key), stored.ReplyTo != ""
	}
	hint.New = h.creator != nil && hint.Key == "" && !awaited && prefix != message.ResultPrefix && h.creator.CreatedBy(name) && !h.initiatesDirectly(&m)
	return hint
}
