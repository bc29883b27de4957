package entity

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// ErrNotDurable means that a durable message or a reminder involves an in-memory type.
const ErrNotDurable = Error("entity: the type is not durable")

// A durableMessage is a call on its way to the store.
type durableMessage struct {
	to      deliver.Type[Message]
	inbox   durableInbox
	from    *call // the sending method, if any
	message Message
	options []deliver.Option
	timeout time.Duration // zero for the default
}

func newDurableMessage(ctx context.Context, t *definition, c *client, id string, m Message, options ...deliver.Option) (d durableMessage, err error) {
	from, err := c.prepare(ctx, t, id, &m)
	switch {
	case err != nil:
		return d, err
	case !t.durable:
		return d, fmt.Errorf("%w: %s", ErrNotDurable, t.name)
	}
	if m.Key == "" || len(m.Arg)+len(m.Empties)+len(m.Caller) > driver.MaxValue-messageOverhead {
		m = t.compact(m)
	}
	m.HTTP = ctx.Value(extension.HTTPKey{}) != nil
	options, m.Key = append(options, deliver.Key(m.Key)), ""
	return durableMessage{deliveryOf(t), c.inbox, from, m, options, c.timeout}, nil
}

func (d durableMessage) send(ctx context.Context, id string) error {
	if posted, err := d.from.post(func(tx transaction) error { return d.to.Post(tx, id, d.message, d.options...) }); posted {
		return withOutcome(err, NotHandled)
	}
	ctx, cancel := d.limit(ctx)
	defer cancel()
	if err := d.inbox.Send(ctx, id, d.message, d.options...); errors.Is(err, store.ErrUnknown) {
		return d.from.observe(sendFailed(err, Unknown, d.to.Name, id, d.message.Method))
	} else if err != nil {
		return d.from.observe(sendFailed(err, NotHandled, d.to.Name, id, d.message.Method))
	}
	return nil
}

func (d durableMessage) ask(ctx context.Context, id string) ([]byte, error) {
	if d.from != nil && d.from.running() {
		return nil, withOutcome(errors.New("entity: a method cannot wait for a durable call; use SendDurable, and have the recipient send its result back"), NotHandled)
	}
	ctx, cancel := d.limit(ctx)
	defer cancel()
	data, err := d.inbox.AskEncoded(ctx, id, d.message, d.options...)
	if err != nil {
		err = sendFailed(err, durableOutcome(err), d.to.Name, id, d.message.Method)
	}
	return data, err
}

func (d durableMessage) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if d.timeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, d.timeout)
}
