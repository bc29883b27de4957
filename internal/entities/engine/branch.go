package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/troupe-go/troupe/store"
)

// A Branch runs the calls of a transaction on a participant. They form one open change, and the entity handles no
// message until that has ended.
type Branch struct {
	change
	entity  *Entity
	outputs []output
}

// A Step is the result of one call in a [Branch].
type Step struct {
	Write   store.Write // of this call alone
	Changed bool        // it has had an effect, which may be outside Write
	Data    []byte
	Err     error
}

// Branch opens one, once the entity's earlier commands are durable.
func (e *Entity) Branch() (*Branch, error) {
	e.Load()
	if err := cmp.Or(e.gate.sync(), e.gate.outdated()); err != nil {
		e.gate.abort(err)
		return nil, err
	}
	e.ExpectUndo()
	b := &Branch{change: e.open(), entity: e}
	e.gate.phase = inBranch
	return b, nil
}

// Run admits, runs and prepares a call. It uses only h.Run. Its error means that the entity has failed.
func (b *Branch) Run(ctx context.Context, cmd Command, h Handler) (Step, error) {
	c := command{Command: cmd, entity: b.entity, handler: h, sender: ctx, branch: b}
	c.reset()
	if isNew := c.admit(); isNew {
		c.run()
	}
	c.prepare()
	if err := b.entity.Sync(); err != nil {
		return Step{}, err
	}
	step := Step{Write: b.entity.gate.forTransaction(c.write), Data: c.out.data, Err: c.out.err}
	MergeWrite(&b.write, c.write)
	b.outputs = append(b.outputs, output{effects: c.out.effects, ctx: ctx})
	if c.succeeded() {
		b.onSuccess = append(b.onSuccess, c.tx.onSuccess...)
		step.Changed = !c.write.Empty() || len(c.out.effects)+len(c.tx.onSuccess) > 0
	}
	return step, nil
}

// End applies or undoes all calls. If it is in doubt, it first rules out a late commit. It returns nil if they are committed.
func (b *Branch) End(outcome Outcome) error {
	g := &b.entity.gate
	g.phase = loaded
	if len(b.outputs) == 0 { // so the initiator has no write
		return store.ErrAborted
	}
	err := g.settle(b.write, outcome)
	switch {
	case err == nil:
		b.entity.apply(&b.change)
		for _, o := range b.outputs {
			g.submit(store.Write{After: b.write.Head()}, o)
		}
	case !errors.Is(err, store.ErrAborted):
		g.abort(err)
	case b.entity.image.seq != b.before.seq:
		b.entity.undo(&b.change, nil, true)
	}
	return err
}

// reminderIn returns the reminder that some mail sets, or the zero Message.
func reminderIn(mail store.Mail, name string) store.Message {
	for _, m := range mail.Outbox {
		if m.Reminder == name {
			return m
		}
	}
	return store.Message{}
}
