package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Branch runs the calls of transactions on a participant. They form one open change, and the entity handles no
// message until that has ended. It has a part for each execution that was sealed, and one for the current execution.
type Branch struct {
	entity  *Entity
	write   *driver.Write // of all parts; it is the first one's until that is sealed
	first   part
	current *part
	aside   *part   // nil unless the last call has left its execution; see Tx.SetAside
	ownEnd  Outcome // of that part
	chain   chain
	undone  bool // a call has failed after a change
}

// A part is what one execution has done to the entity.
type part struct {
	change
	outputs   []output
	observers []func(error)
	handOver  chan HandOver // nil until it is sealed
}

// A Step is the result of one call in a [Branch].
type Step struct {
	Write   driver.Write // of this call alone
	Changed bool         // it has had an effect, which may be outside Write
	Data    []byte
	Err     error
	Reading *Reading // nil unless the call is an optimistic view that has succeeded
}

// Branch opens one, once the entity's earlier commands are durable.
func (e *Entity) Branch() (*Branch, error) {
	e.Load()
	err := cmp.Or(e.gate.sync(), e.gate.awaitOrphan(), e.gate.outdated())
	if err != nil {
		e.gate.abort(err)
		return nil, err
	}
	e.ExpectUndo()
	b := &Branch{entity: e, first: part{change: e.open()}, chain: chain{stream: &e.gate.stream}}
	b.current, b.write = &b.first, &b.first.write
	e.gate.phase = inBranch
	return b, nil
}

// Run admits, runs and prepares a call. It uses only h.Run. Its error means that the entity has failed.
func (b *Branch) Run(ctx context.Context, cmd Command, h Handler) (Step, error) {
	c := command{Command: cmd, entity: b.entity, handler: h, sender: ctx, branch: b}
	c.reset()
	before := b.entity.image.position
	if isNew := c.admit(); isNew {
		c.run()
	}
	c.prepare()
	if err := b.entity.Sync(); err != nil {
		return Step{}, err
	}
	step := Step{Write: b.entity.gate.forTransaction(c.write), Data: c.out.data, Err: c.out.err}
	if c.tx != nil && c.tx.isAside {
		b.aside = &part{change: change{before: before, write: driver.Write{After: before.seq}}}
		b.ownEnd.Verdict = Aborted
	}
	p := b.last()
	if p == b.current && p != &b.first {
		MergeWrite(b.write, c.write)
	}
	MergeWrite(&p.write, c.write)
	if len(c.out.effects) > 0 {
		p.outputs = append(p.outputs, output{effects: c.out.effects, ctx: ctx})
	}
	if c.succeeded() {
		p.onSuccess = append(p.onSuccess, c.tx.onSuccess...)
		step.Changed = !c.write.Empty() || len(c.out.effects)+len(c.tx.onSuccess) > 0
	}
	return step, nil
}

func (b *Branch) last() *part { return cmp.Or(b.aside, b.current) }

// Observe calls f with nil if the last call is committed, and otherwise with an error.
func (b *Branch) Observe(f func(error)) { b.last().observers = append(b.last().observers, f) }

// CommitAside commits the call that was set aside together with some mail, as a transaction of its own. The current
// execution must have been committed. Without this, End undoes that call.
func (b *Branch) CommitAside(execution string, mail driver.Mail) {
	s, w := &b.entity.gate.stream, &b.aside.write
	MergeWrite(w, driver.Write{After: w.Head(), Mail: mail})
	var err error
	b.ownEnd, err = s.sendAll([]driver.Write{AsInitiator(s.forTransaction(*w), execution, true)}, nil)
	if b.ownEnd.Verdict == Aborted && !errors.Is(err, store.ErrAborted) {
		b.ownEnd.Verdict = Refused
	}
}

// Seal ends the calls of the current execution, and adds it to the chain. The caller must soon send one value, which does not block.
// Another execution may follow at once, unless the chain is full or broken, or the entity must be activated again.
func (b *Branch) Seal() (_ chan<- HandOver, extensible bool) {
	e, p := b.entity, b.current
	if p == &b.first {
		b.write = new(driver.Write)
		MergeWrite(b.write, p.write)
	}
	p.handOver = make(chan HandOver, 1)
	hasRoom := b.chain.add(p)
	b.current = &part{change: e.open()}
	existedThroughout := p.before.seq != p.before.origin && e.image.origin == p.before.origin
	return p.handOver, hasRoom && existedThroughout && !b.undone
}

// Chained returns the number of sealed executions.
func (b *Branch) Chained() int { return b.chain.length }

// Flush waits until they are durable. Any goroutine may call it.
func (b *Branch) Flush() error { return b.chain.flush() }

// Confirm takes the outcome of an execution that has only read the entity. Its commit shows that the state in memory
// is the stored one, so the results of its optimistic views are promised from then on.
func (b *Branch) Confirm(outcome Outcome, readings []*Reading) {
	g := &b.entity.gate
	err := g.settle(b.current.write.After, outcome)
	if !errors.Is(err, store.ErrAborted) {
		g.abort(err)
	}
	exists := b.entity.image.seq != b.entity.image.origin
	if outcome.Verdict == Committed && exists && g.usable() == nil {
		for _, r := range readings {
			g.promises.add(g.promiser(), b.entity.image.seq, r)
		}
	}
}

// Promise returns one that covers a reading, or nil. The branch may have uncommitted changes, since
// a change that affects the reading has revoked its promise.
func (b *Branch) Promise(r *Reading) *driver.Promise {
	g := &b.entity.gate
	if g.usable() != nil {
		return nil
	}
	p, contradicted := g.promises.covering(g.promiser(), r)
	if contradicted { // the view depends on more than the state, such as the clock
		g.abort(g.revokePromise())
	}
	return p
}

// Abandon takes the place of End after a panic. A write of the branch may still be committed.
func (b *Branch) Abandon() { b.entity.gate.promises.distrust(b.entity.gate.owner.Owned()) }

// End takes the outcome of the current execution. It applies the parts up to the first that was not committed, and undoes
// the rest. If an outcome is in doubt, it first rules out a late commit.
func (b *Branch) End(outcome Outcome) {
	e, g := b.entity, &b.entity.gate
	committed, lost := make([]*part, 0, 1), make([]*part, 0, 1) // on the stack, unless there is a chain
	stored := driver.Write{After: b.first.write.After}
	var err error
	settle := func(w *driver.Write, o Outcome, parts ...*part) {
		if err == nil {
			err = g.settle(w.After, o)
		}
		if err == nil {
			committed = append(committed, parts...)
			MergeWrite(&stored, *w)
		} else {
			lost = append(lost, parts...)
		}
	}
	for _, l := range b.chain.close() {
		settle(&l.write, l.outcome, l.parts...)
	}
	settle(&b.current.write, outcome, b.current)
	if b.aside != nil {
		settle(&b.aside.write, b.ownEnd, b.aside)
	}
	unerased := g.concludeTransactions(stored)
	g.phase = loaded
	for _, p := range committed {
		e.apply(&p.change)
		for _, o := range p.outputs { // the next command may join their round, which must follow the last part
			g.submit(driver.Write{After: committed[len(committed)-1].write.Head()}, o)
		}
		p.report(nil)
	}
	if !errors.Is(err, store.ErrAborted) {
		g.abort(err)
	} else if e.image.seq != lost[0].before.seq {
		e.undo(&lost[0].change, nil, true)
	}
	g.abort(unerased)
	for _, p := range lost {
		p.report(err)
	}
}

func (p *part) report(err error) {
	for _, f := range p.observers {
		f(err)
	}
}

// reminderIn returns the reminder that some mail sets, or the zero Message.
func reminderIn(mail driver.Mail, name string) driver.Message {
	for _, m := range mail.Outbox {
		if m.Reminder == name {
			return m
		}
	}
	return driver.Message{}
}
