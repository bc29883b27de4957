package send

import (
	"bytes"
	"cmp"
	"context"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// A Draft is the record in which a call to another node waits for its reply. An operation encodes its
// argument straight into it, which saves the most common call an allocation and many copies.
//
// The call still passes all checks of [Client.Call]. Only its last step uses the draft, and only if the
// message has stayed plain. Any other route leaves the draft to the collector, so its argument stays valid.
type Draft struct {
	Record  any    // of shardhook.Drafts; nil if the call has no draft
	Payload []byte // the start of the plain form, and then the argument; without a draft, only the latter
}

// BeginDraft returns a draft to whose payload the argument must be appended. It is zero unless the
// entity is on another node. c may be nil.
func (c *Client) BeginDraft(m *spec.Method, id string) Draft {
	if c == nil || c.Drafts == nil || c.stores || c.maxAge > 0 || m.Transaction {
		return Draft{}
	}
	record, buffer := c.Drafts.Begin(id)
	if record == nil {
		return Draft{}
	}
	return Draft{record, message.BeginPlain(buffer, m.Name)}
}

// Argument returns the encoded argument of a call of m.
func (d Draft) Argument(m *spec.Method) []byte {
	if d.Record == nil {
		return d.Payload
	}
	return d.Payload[message.PlainOffset(m.Name):]
}

// errNotDrafted ends an ask that was not sent, and whose message must go through the entity's ref.
const errNotDrafted = actor.Error("the draft could not be sent")

// ask is Client.askOnce for a message whose argument is in the draft, which it uses up.
func (d Draft) ask(ctx context.Context, c *Client, id string, m *message.Message) ([]byte, error) {
	isOrdinary := ctx.Err() == nil && c.timeout >= 0 && extension.CurrentCell(ctx) == nil
	if !isOrdinary || !message.CompletePlain(d.Payload, m) {
		m.Arg = bytes.Clone(m.Arg)
		c.Drafts.Discard(d.Record)
		return c.askOnce(ctx, id, m)
	}
	call := actorhook.NewCall(c.System)
	to, ask := call.Begin(ctx, c.askTimeout(ctx))
	pending := pendingOf(call)
	pending.Promise = actorhook.PromiseFrom(to, ask)
	deadline, limit := call.OwnLimit()
	sent, refusal := c.Drafts.Send(d.Record, d.Payload, pending, deadline, limit)
	if !sent {
		to.Drop(ask, actorhook.Fated(cmp.Or[error](refusal, errNotDrafted), actor.NotHandled))
	}
	data, err := call.Wait(ctx, ask, askstate.Recipient{Door: c.Drafts, Key: id, Request: m.Method})
	if !sent && refusal == nil {
		return c.askOnce(ctx, id, m)
	}
	return data, err
}

// pendingOf reuses that of the promise's last call. The sender has dropped it before it has given that call its result.
func pendingOf(call askstate.Call) *message.PendingCall {
	memo := call.Memo()
	if *memo == nil {
		*memo = new(message.PendingCall)
	}
	return (*memo).(*message.PendingCall)
}
