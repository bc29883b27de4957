package send

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/persist"
)

// Tell sends a one-way message, and chooses its route. c may be nil.
func (c *Client) Tell(ctx context.Context, b *spec.Bound, id string) error {
	used, err := c.checkSend(ctx, b, id)
	if err != nil {
		return err
	}
	return used.end(c.route(ctx, b.Method.Type, id, b.Message))
}

// checkSend applies the rules for keys to a one-way message. A method needs no key for one, because
// it leaves only with that method's success.
func (c *Client) checkSend(ctx context.Context, b *spec.Bound, id string) (keyUse, error) {
	if b.Err != nil {
		return keyUse{}, b.Err
	}
	if err := c.checkAttemptWrite(ctx, b.Method); err != nil {
		return keyUse{}, err
	}
	return c.useKey(ctx, b.Method, id)
}

// route chooses among the routes that the package's comment lists. A plain message with the
// sender's own key also carries the time at which its work began.
func (c *Client) route(ctx context.Context, t *spec.Type, id string, m message.Message) error {
	if c != nil && c.CallOnly && c.Type == t {
		return c.sendAndWait(ctx, id, m)
	}
	from, err := c.prepare(ctx, t, id, &m)
	if err != nil {
		return err
	}
	if from != nil && from.Tx != nil && c.Inbox != nil {
		return c.store(ctx, t, id, m)
	}
	if err := refuseTransaction(t, m.Method); err != nil {
		return err
	}
	if m.Key != "" && t.Durable {
		m.Sent = cmp.Or(extension.BeganOf(ctx), time.Now().UnixMicro())
	} else if t.Durable {
		m.Key = rand.Text() // no caller will retry after an unknown outcome, so the entity must
	}
	if from != nil && from.OnCommit(func(ctx context.Context) {
		if err := c.enqueue(ctx, id, m); err != nil {
			from.Dropped(c.Ref(id).String(), m, err)
		}
	}) {
		return nil
	}
	return c.enqueue(ctx, id, m)
}

// enqueue gives a prepared message to the entity's ref.
func (c *Client) enqueue(ctx context.Context, id string, m message.Message) error {
	err := c.Ref(id).Tell(ctx, m)
	if callerr.TimedOut(err) {
		err = fmt.Errorf("not queued: %w", err)
	}
	return callerr.OfSend(err, callerr.NotHandled, c.Type.Name, id, m.Method)
}

// sendAndWait is the send of a node that only calls. It returns nil only after the method has run,
// because such a node is often a job that exits at once, and nothing would redeliver its messages.
func (c *Client) sendAndWait(ctx context.Context, id string, m message.Message) error {
	if err := refuseTransaction(c.Type, m.Method); err != nil {
		return err
	}
	if !c.Type.Durable {
		return c.sendToMemory(ctx, id, m)
	}
	_, err := c.CallMessage(ctx, c.Type, id, &m)
	if isMethodRejection(err) {
		return nil // the sender of a message does not learn its method's result
	}
	return err
}

// isMethodRejection reports whether a method has refused a call. A reused key and a write that the
// store refuses are rejections too, but the sender must learn of them.
func isMethodRejection(err error) bool {
	return callerr.OutcomeOf(err) == callerr.Rejected && !engine.IsDefect(err) && !errors.Is(err, persist.ErrKeyReused)
}

// sendToMemory sends an ask without a deadline. If ctx ends first, the message stays on its way,
// ahead of later ones. It is enqueued on the caller's goroutine, so the next send cannot overtake
// it.
func (c *Client) sendToMemory(ctx context.Context, id string, m message.Message) error {
	if _, err := c.prepare(ctx, c.Type, id, &m); err != nil {
		return err
	}
	ctx, cancel := c.Limit(ctx)
	defer cancel()
	ref, ended := c.Ref(id), make(sendResponder, 1)
	m.SenderWaits = true
	m = m.WithReply(actorhook.ReplyTo[[]byte](ended))
	if err := ref.Tell(ctx, m); err != nil {
		return &actor.AskError{To: ref.String(), Request: m.Method, Fate: actor.NotHandled, Err: err}
	}
	select {
	case err := <-ended:
		if err == nil || actor.FateOf(err) == actor.Handled {
			return nil
		}
		return &actor.AskError{To: ref.String(), Request: m.Method, Fate: actor.FateOf(err), Err: err}
	case <-ctx.Done():
		return &actor.AskError{
			To: ref.String(), Request: m.Method, Err: ctx.Err(), Stage: actor.Stage(actorhook.Track(m).Stage()),
			Waited: "the message is still on its way, so do not send it again",
		}
	}
}

// A sendResponder receives nil for any answer of the method, or the reason why none will come.
type sendResponder chan error

func (r sendResponder) Respond([]byte) error { return r.Fail(nil) }

func (r sendResponder) Fail(error) error {
	r <- nil
	return nil
}

func (r sendResponder) Reject(err error) { r <- err }
