package shard

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/transport"
)

// Home makes the door of entities a Host, so that asks reuse memory of the node's
// actor system.
func (r *shell[M]) Home() actor.Home { return r.node.Home() }

// DeliverWait is TellWait. For the mailbox of an entity on this node it waits in
// that mailbox's line; for a place in the buffer in the line of the buffer; and in a
// third one for a lane, or for what is older and still waits for a mailbox. Whoever
// is called delivers as if for the first time: by then the entity may live elsewhere.
func (r *shell[M]) DeliverWait(ctx context.Context, id string, m M) error {
	err := r.Deliver(ctx, id, m)
	for errors.Is(err, actor.ErrFull) {
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
		if _, cell := r.way(id); cell != nil && r.sizeOf(m) < largeMessage {
			if err = r.deliverWait(ctx, cell, id, m); !errors.Is(err, actor.ErrStopped) {
				return r.refuse(id, err)
			}
			err = r.Deliver(ctx, id, m)
		} else {
			err = r.deliverInLine(ctx, id, m, err)
		}
	}
	return err
}

// deliverInLine waits once for what the last attempt failed by, and tries again.
func (r *shell[M]) deliverInLine(ctx context.Context, id string, m M, failed error) error {
	line := &r.stuck
	if full := (*FullError)(nil); errors.As(failed, &full) {
		line = &r.room.Waiters
	}
	p := line.Join(id)
	err := r.Deliver(ctx, id, m) // what it waits for may have come before it was in line
	if errors.Is(err, actor.ErrFull) {
		if line == &r.stuck {
			r.control.retry()
		}
		select {
		case <-p.Woken:
		case <-r.control.stopped:
		case <-ctx.Done():
		}
		err = r.Deliver(ctx, id, m)
	}
	if line.Leave(p) && !errors.Is(err, actor.ErrFull) {
		line.Wake(1) // perhaps there was more, or nothing was taken
	}
	return err
}

// deliverWait waits for room in a mailbox.
func (r *shell[M]) deliverWait(ctx context.Context, cell *actor.Cell[M], id string, m M) error {
	if r.roundtrip {
		var err error
		if m, err = r.typ.Protocol.RoundtripChecked(m, r.node.CheckSize); err != nil {
			return err
		}
	}
	return cell.DeliverWait(ctx, id, m)
}

// largeMessage is the size from which a message is charged to the budget even in a local mailbox.
const largeMessage = 4 << 10

// charge reserves buffer capacity for p, or returns a [FullError].
func (r *shell[M]) charge(p parcel[M]) error {
	switch r.room.Take(p.id, p.size) {
	case budget.Granted:
		return nil
	case budget.TooManyBytes:
		return &FullError{To: r.Describe(p.id), Limit: r.typ.Buffer, Bytes: r.typ.BufferBytes, Setting: "Type.BufferBytes of " + r.typ.Name}
	default:
		return &FullError{To: r.Describe(p.id), Limit: r.typ.Buffer, Setting: "Type.Buffer of " + r.typ.Name}
	}
}

func (r *shell[M]) refund(p parcel[M]) { r.room.Give(p.id, p.size) }

// enqueue adds p to q if there is capacity.
func (r *shell[M]) enqueue(q *queue[M], p parcel[M]) error {
	err := r.charge(p)
	if err == nil {
		q.push(p)
	}
	return err
}

// enqueueOrDrop is enqueue for a message that can no longer be refused.
func (r *shell[M]) enqueueOrDrop(q *queue[M], p parcel[M]) {
	if err := r.enqueue(q, p); err != nil {
		r.drop(p, DropFull, err)
	}
}

// overdraw charges a message that counts against its sender's budget too. Refusing it would block
// that sender's messages to the whole shard, so the limit is what all members can have sent.
func (r *shell[M]) overdraw(id string, size int) bool {
	if r.room.Len()/r.typ.Buffer >= 2*max(r.members(), 1) {
		return r.room.Take(id, size) == budget.Granted
	}
	r.room.Force(id, size)
	return true
}

// checkSize refuses a message of size encoded bytes that could never be sent or buffered.
func (r *shell[M]) checkSize(id string, size int) error {
	if limit := r.maxMessage - len(id); size > limit {
		return fmt.Errorf("message of %d bytes exceeds the limit of %d (troupe.Config.MaxFrame, Type.BufferBytes): %w", size, limit, transport.ErrTooLarge)
	}
	return nil
}

// encode encodes p, checks its size and records it. p must not be charged yet.
func (r *shell[M]) encode(p *parcel[M]) error {
	if err := p.sealed(r.typ.Protocol); err != nil {
		return err
	}
	p.size = len(p.message) + len(p.id)
	return r.checkSize(p.id, len(p.message))
}

// A deposit is the receipt of a large local message: it keeps the message charged until handled.
type deposit struct {
	room *budget.Budget
	id   string
	size int
}

func (d *deposit) Handled() { d.room.Give(d.id, d.size) }
