package shard

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/wire"
)

// drafts implements shardhook.Drafts, which documents its methods. A draft is an *outbound.Pending.
type drafts struct{ *refSink }

func (e *Entities[M]) drafts() any { return drafts{&e.r.refSink} }

func (e *Entities[M]) decodePlainWith(decoder any) { e.r.plain.Store(decoder) }

func (d drafts) Begin(id string) (draft any, buffer []byte) {
	r := d.r
	if _, local := r.hosts.Mailbox(id); local != nil || r.chain != nil {
		return nil, nil
	}
	p := r.beginAway(id, nil)
	if p == nil {
		return nil, nil
	}
	return p, p.Payload
}

func (d drafts) Send(draft any, payload []byte, ask wire.Pending, deadline time.Time, limit time.Duration) (sent bool, err error) {
	p := draft.(*outbound.Pending)
	p.SetNewAsk(payload, ask, deadline, limit)
	if sent, err = d.r.trySend(p); !sent {
		p.Extract()
	}
	return sent, err
}

func (drafts) Discard(draft any) { draft.(*outbound.Pending).Recycle() }

// beginAway returns the record for a sender's message, or nil unless that can go straight to another node.
func (r *router) beginAway(id string, tag *message.Tag) *outbound.Pending {
	shard, err := r.slots.numberOf(id)
	if err != nil {
		return nil
	}
	return r.sender.Begin(shard, id, tag)
}

// trySend sends a sender's message without the lock. If it reports false without an error, the
// route has changed, and the caller still has p.
func (e *env) trySend(p *outbound.Pending) (sent bool, err error) {
	p.Size = len(p.Payload) + len(p.ID)
	switch err := e.checkSize(p.ID, len(p.Payload)); {
	case err != nil:
		return false, e.accounts.Refuse(p.ID, err)
	case e.hasReached(sealed) || e.control.Disagrees():
		return false, nil
	}
	if err := e.accounts.Charge(&p.Message); err != nil {
		return false, err
	}
	if sent, err = e.sender.TrySend(p); !sent {
		e.accounts.Refund(&p.Message)
		return false, e.accounts.Refuse(p.ID, err)
	}
	return true, nil
}

// tell gives a sender's message to its slot.
func (r *router) tell(ctx context.Context, m *message.Message, isSmall bool) error {
	to, err := r.slots.of(m.ID)
	if err != nil {
		return r.accounts.Refuse(m.ID, err)
	}
	return traffic{to}.tell(ctx, m, isSmall)
}
