package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// resolveAfter is how long a reader leaves a transaction to its writer, with which serial reads would compete.
const resolveAfter = 250 * time.Millisecond

// A resolver applies or drops prepared writes. Any number of nodes may do that at once. It relays no outbox and
// waits for no other transaction, so any request may call it.
type resolver struct {
	commits journal
	awaited cql.Cache[int64, time.Time] // when this process first waited for each transaction
}

// A member is an entity of a committed transaction.
type member struct {
	entity
	write *driver.Write // nil until it is read
}

func (r *resolver) newCommit(w *driver.Write) *commit {
	j := r.commits
	return &commit{entities: j.entities, relay: j.relay, settler: j.settler, write: w, writer: transactionWriter}
}

func (r *resolver) peek(ctx context.Context, p partition) (entity, error) {
	return r.commits.entities.peek(ctx, p, p.db.Serial)
}

// await returns when an entity no longer has a prepared write. The time counts from this process's first wait,
// so requests with short timeouts add up, whatever the clocks.
func (r *resolver) await(ctx context.Context, p partition, prepared preparation) error {
	since := cmp.Or(r.awaited.Get(prepared.ID), time.Now())
	r.awaited.Put(prepared.ID, since)
	for attempt := 0; ; attempt++ {
		if waited := time.Since(since); waited >= resolveAfter {
			if err := r.resolve(ctx, p, prepared, waited >= prepared.Timeout); err != nil {
				return err
			}
		}
		cql.BackOff(ctx, attempt)
		var h entityHeader
		_, err := p.ReadAt(ctx, p.db.Quorum, &h)
		if err != nil || h.prepared.ID != prepared.ID {
			return err
		}
	}
}

// resolve takes one step towards the end of a transaction that was found in p.
func (r *resolver) resolve(ctx context.Context, p partition, prepared preparation, overdue bool) error {
	initiator, err := r.commits.entities.peek(ctx, p.sibling(prepared.Initiator), p.db.Quorum)
	undecided := initiator.header.prepared.ID == prepared.ID && !initiator.header.prepared.Committed
	if err != nil || undecided && !overdue {
		return err
	}
	initiator, err = r.peek(ctx, initiator.partition)
	switch decision := initiator.header.prepared; {
	case err != nil:
		return err
	case decision.ID != prepared.ID: // the initiator is applied last, so a write that is left was aborted
		return r.drop(ctx, p, prepared.ID)
	case decision.Committed:
		return r.complete(ctx, initiator)
	}
	return r.drop(ctx, initiator.partition, prepared.ID)
}

// decide marks an initiator as committed, unless its write has been dropped. It returns the entity afterwards.
func (r *resolver) decide(ctx context.Context, e entity) (entity, error) {
	for id := e.header.prepared.ID; e.header.prepared.ID == id; {
		t := begin(e)
		t.owner, t.header.prepared.Committed = true, true
		applied, err := r.commits.entities.run(ctx, t)
		if applied || err != nil {
			return t.entity, err
		}
		e, err = r.peek(ctx, e.partition)
		if err != nil {
			return e, err
		}
	}
	return e, nil
}

// drop deletes a transaction's prepared write. It leaves that of an initiator which has committed.
func (r *resolver) drop(ctx context.Context, p partition, id int64) error {
	for {
		e, err := r.peek(ctx, p)
		if err != nil || e.header.prepared.ID != id || e.header.prepared.Committed {
			return err
		}
		t := begin(e)
		t.dropPrepared()
		applied, err := r.commits.entities.run(ctx, t)
		if applied || err != nil {
			return err
		}
	}
}

// complete applies a transaction that another request has committed.
func (r *resolver) complete(ctx context.Context, initiator entity) error {
	participants, err := cql.MapAll(initiator.header.prepared.Participants, func(name entityName) (member, error) {
		e, err := r.peek(ctx, initiator.sibling(name))
		return member{entity: e}, err
	})
	if err != nil {
		return err
	}
	commits, err := r.applyAll(ctx, append([]member{{entity: initiator}}, participants...))
	for _, c := range commits {
		if c.applied != nil {
			c.entities.hints.Remove(ctx, c.applied.obsolete...)
		}
	}
	return err
}

// applyAll applies the participants' writes, and then that of the first member, which holds the decision.
//
// The second write carries the messages of all the transaction's entities. It is applied first, so that the others
// can record its outbox, and their later messages cannot overtake it after a crash.
func (r *resolver) applyAll(ctx context.Context, members []member) (commits []commit, err error) {
	id, rest := members[0].header.prepared.ID, 1
	commits = make([]commit, len(members))
	if mayCarryMessages := members[1].write == nil || len(members[1].write.Mail.Outbox) > 0; mayCarryMessages {
		rest++
		commits[1], err = r.apply(ctx, &members[1], id, nil)
		if err != nil {
			return commits, err
		}
	}
	carried := r.unrelayed(members[1:rest])
	err = cmp.Or(cql.Each(len(members)-rest, func(i int) (err error) {
		commits[rest+i], err = r.apply(ctx, &members[rest+i], id, carried)
		return err
	})...)
	if err != nil {
		return commits, err
	}
	commits[0], err = r.apply(ctx, &members[0], id, r.unrelayed(members[1:]))
	return commits, err
}

// unrelayed returns the outboxes of applied members that may not have been relayed.
func (r *resolver) unrelayed(members []member) (outboxes []outboxID) {
	for _, m := range members {
		if r.commits.relay.done.Get(m.partition) < m.mail.Outbox.Last {
			outboxes = append(outboxes, outboxID{m.Ring.Type, m.ID, m.mail.Outbox})
		}
	}
	return outboxes
}

// apply applies a member's write unless another request does, and updates m.
func (r *resolver) apply(ctx context.Context, m *member, id int64, awaits []outboxID) (commit, error) {
	c := r.newCommit(m.write)
	c.digest = fmt.Sprint(id)
	for attempt := 0; m.header.prepared.ID == id; attempt++ {
		e, err := c.applyPrepared(ctx, m.entity, awaits)
		if errors.Is(err, cql.ErrChanged) || errors.Is(err, store.ErrNoMessage) { // another request was faster
			cql.BackOff(ctx, attempt)
			e, err = r.peek(ctx, m.partition)
		}
		if err != nil {
			return *c, err
		}
		m.entity = e
	}
	return *c, c.entities.sweep(ctx, &m.entity)
}

// applyPrepared applies e's prepared write, or stages its next piece.
func (c *commit) applyPrepared(ctx context.Context, e entity, awaits []outboxID) (_ entity, err error) {
	if c.write == nil {
		c.write, err = e.preparedWrite(ctx)
		if err != nil {
			return e, err
		}
	}
	t, outbox, pieces, err := c.plan(ctx, &e)
	if err != nil {
		return e, err
	}
	last := e.mail.Staged.Pieces >= len(pieces)
	if last {
		if err := c.addEntries(ctx, t); err != nil {
			return e, err
		}
		t.unprepare()
		t.claims, t.mail.Awaits = nil, awaits // the keys were claimed before the decision
	} else {
		t = begin(e)
		pieces[e.mail.Staged.Pieces].stage(t, c.digest)
	}
	applied, err := c.entities.run(ctx, t)
	if !applied {
		return e, cmp.Or(err, cql.ErrChanged)
	}
	if last {
		c.applied, c.outbox = t, outbox
	}
	return t.entity, nil
}
