package entity

import (
	"context"
	"fmt"
	"time"
)

// A sendOrder is an *inbox.SendOrder, hidden from the compiler of an application's packages.
type sendOrder interface {
	Stored(sender, id string)
	Await(ctx context.Context, sender, id string, timeout time.Duration) error
}

// senderOf names the entity of a method. All goroutines outside methods count as one sender.
func senderOf(from *call) string {
	if from == nil {
		return ""
	}
	return from.site.name + "/" + from.actor.Name()
}

// tell sends a prepared message. A transaction is stored, because nobody would repeat a plain message that gives way. Other
// messages wait for it. If they were stored too, a call that passes a stuck transaction would also pass them.
func tell(ctx context.Context, from *call, to *client, id string, m Message) error {
	if isTransaction(to.of, m.Method) {
		defer to.order.Stored(senderOf(from), id) // also after an unknown outcome
		return storable(ctx, nil, to, m).send(ctx, id)
	}
	err := awaitSent(ctx, from, to, id)
	if err == nil {
		err = to.ref(id).Tell(ctx, m)
	}
	if timedOut(err) {
		err = fmt.Errorf("not queued: %w", err)
	}
	return sendFailed(err, NotHandled, to.of.name, id, m.Method)
}

// awaitSent keeps a call or a send behind the transactions that tell has stored.
func awaitSent(ctx context.Context, from *call, to *client, id string) error {
	if to.order == nil {
		return nil
	}
	return to.order.Await(ctx, senderOf(from), id, to.timeoutOf(ctx))
}
