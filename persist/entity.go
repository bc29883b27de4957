package persist

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/codecwait"
	"github.com/troupe-go/troupe/internal/extension"
	"github.com/troupe-go/troupe/internal/inbox"
	"github.com/troupe-go/troupe/internal/statecheck"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// An Entity is the durable state of one actor incarnation. Only that actor may call its methods.
type Entity[M, S any] struct {
	gate  gate[M]
	keys  keyFilter
	image image[S]
}

// Recover loads the state of a sharded entity. Call it in Start, and return its error.
func Recover[M, S any](c *actor.Ctx[M], j *Journal[S]) (*Entity[M, S], error) {
	owner, err := shard.OwnerOf(c)
	if err != nil {
		return nil, err
	}
	return RecoverAs(c, j, owner, c.Name())
}

// RecoverAs is [Recover] for an actor that is not sharded; see [Journal.Singleton].
func RecoverAs[M, S any](c *actor.Ctx[M], j *Journal[S], owner store.Owner, id string) (*Entity[M, S], error) {
	if s := owner.Owned().Shard; s != j.ring.Shard(s.ID) {
		return nil, fmt.Errorf("persist: model %q must have the name of its entity type, %q", j.ring.Type, s.Type)
	}
	var hint extension.Hint
	if h, ok := owner.(hintedOwner); ok {
		owner, hint = h.Hint()
	}
	e := new(Entity[M, S])
	e.gate.actor, e.gate.stream = c, stream{backend: j.backend, owner: owner, entity: store.EntityKey(id)}
	if err := e.recover(j.model, hint); err != nil {
		return nil, err
	}
	return e, nil
}

func (e *Entity[M, S]) recover(m *model[S], hint extension.Hint) (err error) {
	g := &e.gate
	if hint.New {
		e.image.snapshot, g.unread = g.creations.presume()
	}
	if g.unread {
		g.pruned = e.image.snapshot
		return cmp.Or(g.retryBriefly(g.actor, g.prepare), e.image.markSaved(m))
	}
	if hint.Key != "" {
		e.keys.known = &knownKeys{key: resultKey(hint.Key)}
	}
	e.image, err = load(g.actor, m, &g.stream, e.keys.known)
	return err
}

// reload loads an entity that was wrongly taken for new.
func (e *Entity[M, S]) reload() {
	e.gate.unread, e.gate.pruned = false, 0
	e.gate.creations.missed()
	if err := e.recover(e.journal().model, extension.Hint{}); err != nil {
		e.gate.abort(err)
	}
}

func (e *Entity[M, S]) journal() *Journal[S] { return e.gate.journal.(*Journal[S]) }

// State returns the state, which may have uncommitted changes. Do not modify it.
func (e *Entity[M, S]) State() *S { return &e.image.state }

// Seq returns the sequence number of [Entity.State], and that of the entity's last deletion or 0.
func (e *Entity[M, S]) Seq() (seq, deleted int64) { return e.image.seq, e.image.origin }

// Floor returns the highest sequence number of the type's purged entities if this one has no
// stored or pending change, and otherwise 0.
func (e *Entity[M, S]) Floor() int64 { return e.image.floor() }

// Read is [Entity.Handle] for a handler that does not change the state. It stores nothing and does
// not encode the state. It cannot handle a message of package deliver.
func (e *Entity[M, S]) Read(handler func(*S) ([]byte, error), reply func([]byte, error)) error {
	o := output[M]{identified: true, lingers: true, reply: reply}
	if _, err := e.gate.status(); err != nil {
		e.gate.abort(err)
	} else {
		o.data, o.err = handler(&e.image.state)
	}
	return e.gate.hold(store.Write{After: e.image.seq}, o)
}

// Sync waits until all earlier commands are durable. Call it before a handler reveals state other
// than through its reply or [Tx.AfterCommit].
func (e *Entity[M, S]) Sync() error { return e.gate.sync() }

// Handle runs handler for the actor's current message, unless that is a duplicate. Call it at most
// once for each message, and return its result from the behavior.
//
// If handler returns an error, its changes are undone. reply, which may be nil, receives the
// handler's result or a duplicate's original result after the commit, possibly on another
// goroutine. If the commit fails, the actor restarts and the message is normally handled again.
//
// For a message of package deliver, the commit also acknowledges it, and the result goes to its
// sender in place of reply. handler is skipped if an earlier message must be retried first.
func (e *Entity[M, S]) Handle(cmd Command, handler func(*Tx[S]) ([]byte, error), reply func([]byte, error)) error {
	d := delivery{inbox.Current(e.gate.actor)}
	if d.Delivery == nil {
		w, o := e.commitIfTentative(handler, func(handler handlerFunc[S]) (store.Write, output[M]) {
			if cmd.OneWay {
				return e.handleOneWay(cmd, handler)
			}
			w, o, _ := e.handleOnce(cmd, handler)
			return w, o
		})
		o.reply = reply
		return e.gate.hold(w, o)
	}
	// In this order: the delivery learns of a cancellation before the gate forgets it.
	if cancelling := e.gate.cancelling(d.Reminder); !d.Begin() || cancelling {
		return e.gate.hold(store.Write{After: e.image.seq}, output[M]{reply: d.settle, identified: true, transient: true})
	}
	defer d.countPanic()
	w, o := e.commitIfTentative(handler, func(handler handlerFunc[S]) (store.Write, output[M]) {
		if d.OnlyIfRepeat {
			return e.acknowledgeRepeat(d, cmd)
		}
		if d.IsDirect() {
			handler = claiming(e.gate.actor, d, handler)
		}
		w, o, duplicate := e.handleOnce(d.command(cmd), handler)
		if o.tentative.repeats() {
			return w, o
		}
		if cmd.Answer != nil && (o.err == nil || !Temporary(o.err)) {
			d.answer(&w, cmd.Answer(o.data, o.err))
		} else {
			d.conclude(&w, o.data, o.err, duplicate)
		}
		return w, o
	})
	o.identified, o.reply, o.delivery = true, d.settle, d.Delivery
	return e.gate.hold(w, o)
}

// acknowledgeRepeat acknowledges a message if its command has succeeded before, and otherwise changes nothing.
func (e *Entity[M, S]) acknowledgeRepeat(d delivery, cmd Command) (store.Write, output[M]) {
	_, o, duplicate := e.handleOnce(d.command(cmd), func(*Tx[S]) ([]byte, error) { return nil, ErrTemporary })
	w := store.Write{After: e.image.seq}
	if duplicate && o.err == nil && cmd.Answer == nil {
		d.Acknowledge(&w, o.data, nil)
	}
	return w, output[M]{transient: true}
}

type handlerFunc[S any] = func(*Tx[S]) ([]byte, error)

// commitIfTentative returns the result of prepare. If the store may refuse that write, it commits it now.
// After a refusal it undoes the command, and prepares one that fails.
func (e *Entity[M, S]) commitIfTentative(handler handlerFunc[S], prepare func(handlerFunc[S]) (store.Write, output[M])) (store.Write, output[M]) {
	w, o := e.commitIfUnread(func() (store.Write, output[M]) { return prepare(handler) })
	for o.tentative != nil && !o.tentative.again {
		rejection := commitTentative(e, w, o.tentative, o.err == nil)
		if rejection == nil {
			return store.Write{After: w.Head()}, o
		}
		repeat := &tentative{transaction: o.tentative.transaction}
		w, o = prepare(func(tx *Tx[S]) ([]byte, error) {
			tx.tentative = repeat
			return nil, rejection
		})
	}
	return w, o
}

// commitIfUnread returns the result of prepare. If the entity was not loaded, it commits that write now,
// and calls prepare again on the stored state if the entity turns out to exist.
func (e *Entity[M, S]) commitIfUnread(prepare func() (store.Write, output[M])) (store.Write, output[M]) {
	newAt := e.image.next()
	w, o := prepare()
	if !e.gate.unread {
		return w, o
	}
	w.NewAt = newAt
	created := e.gate.create(&w)
	if created {
		e.gate.unread = false
		return w, o
	}
	e.reload()
	return prepare()
}

// handleOnce is attempt on a state that is known to be right, or that a commit will check.
func (e *Entity[M, S]) handleOnce(cmd Command, handler func(*Tx[S]) ([]byte, error)) (w store.Write, o output[M], duplicate bool) {
	w, o, duplicate = e.attempt(cmd, handler)
	if e.gate.unread && w.Head() == 0 {
		e.reload()
		return e.attempt(cmd, handler)
	}
	return w, o, duplicate
}

// handleOneWay is handleOnce that waits for the codec.
func (e *Entity[M, S]) handleOneWay(cmd Command, handler func(*Tx[S]) ([]byte, error)) (w store.Write, o output[M]) {
	interrupted := e.gate.outage.await(e.gate.actor, func() error {
		w, o, _ = e.handleOnce(cmd, handler)
		if _, aborted := e.gate.status(); aborted != nil { // the next incarnation runs it again
			return nil
		}
		return o.err
	})
	if codecwait.Is(interrupted) {
		e.gate.abort(e.gate.actor.Err())
	}
	return w, o
}

// attempt runs a handler unless its command is a duplicate. If the state becomes unusable, it
// fails the gate, which then discards the result.
func (e *Entity[M, S]) attempt(cmd Command, handler func(*Tx[S]) ([]byte, error)) (w store.Write, o output[M], duplicate bool) {
	key, check := cmd.identify(e.gate.actor)
	w, o = store.Write{After: e.image.seq}, output[M]{identified: key != "", transient: cmd.Transient}
	var earlier store.Result
	_, err := e.gate.status()
	if err == nil && check {
		earlier, err = e.lookup(key, cmd.Key != "")
	}
	if err == nil && earlier.Key == "" && cmd.aliased() {
		earlier, err = e.lookup(cmd.aliasKey(), true)
	}
	var fingerprint store.Result
	if earlier.Key == "" {
		fingerprint.Data, o.err = cmd.ownFingerprint()
	} else if cmd.Comparer != nil {
		fingerprint, err = e.lookup(fingerprintKey(earlier.Key), false)
	}
	if earlier.Key != "" {
		o.data, o.err = cmd.decodeResult(earlier.Data, fingerprint.Data)
	} else if err == nil && o.err == nil {
		if w, err = e.execute(handler, &o); err == nil && o.err != nil {
			err = e.gate.actor.Err() // interrupted by a stop: the next incarnation runs it again
		}
	}
	if err != nil {
		e.gate.abort(err)
	}
	if key != "" && earlier.Key == "" {
		w.Results = append(withFingerprint(e.results(cmd, key, &w, &o), fingerprint.Data), w.Results...)
	}
	return w, o, earlier.Key != ""
}

// results returns what must be stored to recognize a duplicate of the command.
func (e *Entity[M, S]) results(cmd Command, key string, w *store.Write, o *output[M]) []store.Result {
	ttl := deliveryTTL
	switch {
	case o.repeatable, o.err != nil && !recorded(o.err):
		return nil
	case cmd.Key != "":
		ttl = max(ttl, e.journal().model.KeyTTL)
	default:
		o.readOnly = w.Empty() && len(o.effects) == 0
	}
	results := []store.Result{{Key: key, Data: cmd.encodeResult(o.data, o.err), TTL: ttl}}
	if cmd.aliased() {
		results = append(results, store.Result{Key: cmd.aliasKey(), Data: results[0].Data, TTL: ttl})
	}
	return results
}

func (e *Entity[M, S]) lookup(key string, filtered bool) (store.Result, error) {
	g := &e.gate
	if r, ok := e.keys.takeRead(key); ok {
		return r, nil
	}
	if filtered && e.keys.due() && g.branch() == nil {
		if err := g.sync(); err != nil {
			return store.Result{}, err
		}
		e.keys.load(&g.stream)
	}
	if filtered && e.keys.add(g.seed, key) {
		return store.Result{}, nil
	}
	if r, ok := g.heldResult(key); ok {
		return r, nil
	}
	return g.results.start(store.CommandID{Entity: g.entity, Key: key})(g.actor)
}

// execute runs a handler and puts its result in o. An error means that the state is unusable.
func (e *Entity[M, S]) execute(handler func(*Tx[S]) ([]byte, error), o *output[M]) (store.Write, error) {
	unchanged := store.Write{After: e.image.seq}
	tx := &Tx[S]{State: &e.image.state, model: e.journal().model, image: &e.image, write: unchanged}
	tx.outbox = outbox{sender: e.gate.actor, service: e.gate.inbox, canceller: e.gate.canceller, typ: e.gate.ring.Type}
	if e.gate.owner.Owned().Shard.ID != singletonShard {
		tx.outbox.id = e.gate.actor.Name()
	}
	tx.entity = e
	if tx.model.Apply != nil && statecheck.Enabled(e.gate.node) {
		tx.check = statecheck.New(tx.model.stateType, tx.model.state, tx.state())
	}
	data, err := handler(tx)
	unjournaled := tx.unjournaled()
	if err = cmp.Or(unjournaled, Portable(cmp.Or(tx.err, tx.outbox.err, err), false), checkSize("reply", len(data), store.MaxValue-resultHeader)); err == nil {
		err = tx.finish(&e.gate.stream)
	}
	o.tentative = tx.tentative.after(err)
	if o.err = err; err != nil {
		return unchanged, e.rollBack(unjournaled != nil || e.image.seq != unchanged.After)
	}
	o.tentative.accept(tx.accept)
	if tx.creates && !tx.deleted {
		tx.write.Results = e.gate.exactID(e.gate.actor.Name())
	}
	o.repeatable, o.lingers = tx.repeatable, tx.lingers
	o.data, o.effects, tx.write.Mail = data, tx.effects, tx.outbox.close()
	return tx.write, nil
}

// rollBack undoes a handler's changes. applied says whether event-sourced state has any. It waits for the codec,
// because a restart would end the entity's timers.
func (e *Entity[M, S]) rollBack(applied bool) (err error) {
	m, im := e.journal().model, &e.image
	if m.Apply == nil {
		if data, failed := m.encodeState(&im.state); failed != nil || !bytes.Equal(data, im.saved) {
			im.state = *new(S) // so that an erased.Box gets another address, as in a reload
			err = e.gate.outage.await(e.gate.actor, func() error {
				_, err := m.state.Decode(im.saved, m.pointer(&im.state))
				return err
			})
		}
		return err
	}
	if !applied {
		return nil
	}
	return e.reloadState() // Apply cannot be undone
}

// reloadState replaces the state with the stored one, once that has all earlier commands, and those of an open branch.
func (e *Entity[M, S]) reloadState() error {
	if err := e.gate.sync(); err != nil {
		return err
	}
	return e.gate.outage.await(e.gate.actor, func() (err error) {
		e.image, err = load(e.gate.actor, e.journal().model, &e.gate.stream, nil)
		if pending := e.gate.branch(); pending != nil && err == nil {
			e.image, err = replayed(e.image, e.journal().model, pending)
		}
		return err
	})
}

// reminder returns a committed reminder, as it will be once the current message is acknowledged.
func (e *Entity[M, S]) reminder(name string) (store.Message, error) {
	g := &e.gate
	if g.inbox == nil {
		return store.Message{}, inbox.ErrNoInbox
	}
	pending := g.branch()
	if pending != nil && pending.Mail.Cancelled(name) {
		return reminderIn(pending.Mail, name), nil
	}
	if d := inbox.Current(g.actor); pending == nil && d != nil && d.Reminder == name {
		return d.Following(), nil
	}
	if err := g.sync(); err != nil {
		return store.Message{}, err
	}
	return g.inbox.Reminder(g.actor, g.ring.Type, g.actor.Name(), name)
}

// Respond is [Entity.Handle] for a request with a typed reply.
func Respond[M, S, R any](e *Entity[M, S], cmd Command, to actor.Reply[R], handler func(*Tx[S]) (R, error)) error {
	cached, _ := e.journal().replies.Load(reflect.TypeFor[R]())
	codec, ok := cached.(*wire.Value[R])
	if !ok {
		var err error
		if codec, err = wire.NewValue[R]("reply", e.journal().model.Codec); err != nil {
			return err
		}
		e.journal().replies.Store(reflect.TypeFor[R](), codec)
	}
	return e.Handle(cmd, func(tx *Tx[S]) ([]byte, error) {
		r, err := handler(tx)
		if err != nil {
			return nil, err
		}
		data, err := codec.Append(nil, &r)
		if len(data) > store.MaxValue-resultHeader {
			data = codec.Fields().Compact(data)
		}
		return data, err
	}, func(data []byte, err error) {
		var r R
		if err == nil {
			r, _, err = codec.Decode(data)
		}
		if err != nil {
			_ = to.Fail(e.gate.actor, err) // an undeliverable reply is counted as a dead letter
			return
		}
		_ = to.Send(e.gate.actor, r)
	})
}
