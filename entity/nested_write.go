package entity

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

// ErrKeyRequired means that a method of a durable entity has called a [Method] of a durable entity
// outside a [Transaction], and without an idempotency key. A crash would repeat the outer method, and
// the nested call would then take effect twice. Use a transaction, [Op.Send], [Ctx.Key] or
// [Repeatable], or declare the callee with [View] if it only reads.
//
// The outer method fails even if it ignores the error. The error is temporary, so that a retry with
// the same key succeeds once the code is fixed.
const ErrKeyRequired = Error("entity: a nested call that can change its entity needs an idempotency key")

type repeatableKey struct{}

// Repeatable returns a context whose calls need no idempotency key inside a method, because a repeat
// is harmless, as with a call that sets a value. Such a call may take effect several times, also
// after later calls of others. See [ErrKeyRequired].
func Repeatable(ctx context.Context) context.Context {
	return context.WithValue(ctx, repeatableKey{}, true)
}

// checkNestedWrite refuses a call of m that a crash of its calling method could apply twice. to may be nil.
func checkNestedWrite(ctx context.Context, to *client, m *method) error {
	refusedElsewhere := to == nil || to.stores
	if m.view || !m.of.durable || refusedElsewhere {
		return nil
	}
	from := methodOf(ctx, to)
	commitsSeparately := from != nil && from.tx != nil && from.scope == nil && from.running()
	if !commitsSeparately {
		return nil
	}
	if from.mayHaveOutlivedKey(ctx) {
		return from.refuse(fmt.Errorf("%s of %s calls %s of %s: %w", from.message.Method, from.site.name, m.name, m.of.name, inbox.ErrNestedKeyExpired))
	}
	if toleratesRepeat(ctx) {
		return nil
	}
	err := fmt.Errorf(`%w: %s of %s calls %s of %s, which a crash would repeat; use a Transaction or Send, `+
		`or pass entity.WithKey(c, c.Key("name")), or entity.Repeatable(c) if a repeat is harmless`,
		ErrKeyRequired, from.message.Method, from.site.name, m.name, m.of.name)
	return from.refuse(engine.MarkDefect(err))
}

// refuse fails a nested call and its calling method. The error is temporary, so that it is not stored as the method's result.
func (c *call) refuse(err error) error {
	err = engine.Portable(err, true)
	c.refused.CompareAndSwap(nil, new(err))
	return withOutcome(err, NotHandled)
}

func toleratesRepeat(ctx context.Context) bool {
	key, _ := ctx.Value(idempotencyKey{}).(string)
	return key != "" || ctx.Value(repeatableKey{}) != nil
}

// refusal returns the first error of checkNestedWrite, or nil. It fails the method, which might
// otherwise take the error for the callee's answer and commit.
func (c *call) refusal() error {
	if err, ok := c.refused.Load().(*error); ok {
		return *err
	}
	return nil
}
