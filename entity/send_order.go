package entity

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// A sendOrder is an *inbox.SendOrder, hidden from the compiler of an application's packages.
type sendOrder interface {
	Stored(sender, id string)
	Pending(ctx context.Context, sender, id string) bool
	Await(ctx context.Context, sender, id string, timeout time.Duration) error
}

// senderOf names the entity of a method. All goroutines outside methods count as one sender.
func senderOf(from *call) string {
	if from == nil {
		return ""
	}
	return from.site.name + "/" + from.actor.Name()
}

// tell sends a prepared message. A transaction is stored, because nobody would repeat a plain message that gives way. So is
// any message that could otherwise overtake one.
func tell(ctx context.Context, from *call, to *client, id string, m Message) error {
	if to.order != nil && (isTransaction(to.of, m.Method) || to.order.Pending(ctx, senderOf(from), id)) {
		defer to.order.Stored(senderOf(from), id) // also after an unknown outcome
		return storable(ctx, nil, to, m).send(ctx, id)
	}
	err := to.ref(id).Tell(ctx, m)
	if timedOut(err) {
		err = fmt.Errorf("not queued: %w", err)
	}
	return sendFailed(err, NotHandled, to.of.name, id, m.Method)
}

// awaitSent keeps a call behind the messages that tell has stored.
func awaitSent(ctx context.Context, from *call, to *client, id string) error {
	if to.order == nil {
		return nil
	}
	timeout := cmp.Or(to.timeout, DefaultTimeout)
	if deadline, limited := ctx.Deadline(); limited && to.timeout == 0 {
		timeout = time.Until(deadline)
	}
	return to.order.Await(ctx, senderOf(from), id, timeout)
}
