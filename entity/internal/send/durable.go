package send

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// SendDurable stores a one-way message: in the commit of the calling method if that is durable, and
// otherwise at once. c may be nil.
func (c *Client) SendDurable(ctx context.Context, b *spec.Bound, id string, options ...deliver.Option) error {
	used, err := c.checkSend(ctx, b, id)
	if err != nil {
		return err
	}
	return used.end(c.store(ctx, b.Method.Type, id, b.Message, options...))
}

func (c *Client) store(ctx context.Context, t *spec.Type, id string, m message.Message, options ...deliver.Option) error {
	d, err := newDurableMessage(ctx, t, c, id, m, options...)
	if err != nil {
		return callerr.WithOutcome(err, callerr.NotHandled)
	}
	return d.send(ctx, id)
}

func (c *Client) callDurable(ctx context.Context, t *spec.Type, id string, m message.Message) ([]byte, error) {
	d, err := newDurableMessage(ctx, t, c, id, m)
	if err != nil {
		return nil, callerr.WithOutcome(err, callerr.NotHandled)
	}
	defer c.Invalidate(id, m.Method)
	return d.ask(ctx, id)
}

// A durableMessage is a call on its way to the inbox.
type durableMessage struct {
	to      deliver.Type[message.Message]
	inbox   *deliver.Inbox[message.Message]
	from    *running.Call // the sending method, if any
	message message.Message
	options []deliver.Option
	timeout time.Duration // zero for the default
}

// newDurableMessage prepares m for the inbox. Its key moves out of the message, because the inbox
// stores that beside it.
func newDurableMessage(ctx context.Context, t *spec.Type, c *Client, id string, m message.Message, options ...deliver.Option) (d durableMessage, err error) {
	from, err := c.prepare(ctx, t, id, &m)
	switch {
	case err != nil:
		return d, err
	case !t.Durable:
		return d, fmt.Errorf("%w: %s", callerr.ErrNotDurable, t.Name)
	}
	if m.Key == "" || len(m.Arg)+len(m.Empties)+len(m.Caller) > driver.MaxValue-messageOverhead {
		m = t.Compact(m)
	}
	m.HTTP = ctx.Value(extension.HTTPKey{}) != nil
	options, m.Key = append(options, deliver.Key(m.Key)), ""
	return durableMessage{t.Delivery(), c.Inbox, from, m, options, c.timeout}, nil
}

// send stores the message, and does not wait for its method.
func (d durableMessage) send(ctx context.Context, id string) error {
	if posted, err := d.from.Post(func(tx *engine.Tx) error { return d.to.Post(tx, id, d.message, d.options...) }); posted {
		return callerr.WithOutcome(err, callerr.NotHandled)
	}
	ctx, cancel := d.limit(ctx)
	defer cancel()
	if err := d.inbox.Send(ctx, id, d.message, d.options...); errors.Is(err, store.ErrUnknown) {
		return d.from.Observe(callerr.OfSend(err, callerr.Unknown, d.to.Name, id, d.message.Method))
	} else if err != nil {
		return d.from.Observe(callerr.OfSend(err, callerr.NotHandled, d.to.Name, id, d.message.Method))
	}
	return nil
}

// ask stores the message, and waits for its result. A method must not, because the inbox may take
// hours, and the method's entity could do nothing else meanwhile.
func (d durableMessage) ask(ctx context.Context, id string) ([]byte, error) {
	if d.from != nil && d.from.Running() {
		return nil, callerr.WithOutcome(errors.New("entity: a method cannot wait for a durable call; use SendDurable, and have the recipient send its result back"), callerr.NotHandled)
	}
	ctx, cancel := d.limit(ctx)
	defer cancel()
	data, err := d.inbox.AskEncoded(ctx, id, d.message, d.options...)
	if err != nil {
		err = callerr.OfSend(err, callerr.InboxOutcome(err), d.to.Name, id, d.message.Method)
	}
	return data, err
}

// limit applies only a timeout of the client. The inbox has its own default.
func (d durableMessage) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if d.timeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, d.timeout)
}
