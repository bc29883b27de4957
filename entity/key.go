package entity

import (
	"context"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/callers"
	"github.com/troupe-go/troupe/entity/internal/send"
)

// WithKey attaches an idempotency key to the calls and sends made with the returned context. A
// durable entity runs the first call with a key and returns its result, or its error, to repeats
// for [KeyTTL]. A different call to that entity with the same key gets [ErrKeyReused]. An empty key
// means none. In-memory entities ignore keys. With [WithCaller], each caller has its own keys.
func WithKey(ctx context.Context, key string) context.Context { return callers.WithKey(ctx, key) }

// Key returns an idempotency key for a call that the method makes to another entity:
//
//	_, err := Deposit(entity.WithKey(c, c.Key("credit")), Wallets.On(c), to, cents)
//
// The key is the same whenever the method runs again for the same call, message or occurrence of a
// reminder: after a crash, after a temporary error, or because its caller has retried with the same
// key. Any other call gets another key. Give each call that the method makes to one entity its own
// name, also in a loop, and repeat it with the same argument.
//
// A repeat gets the first call's result or rejection, even if the method has undone that call since.
// If a method debits a wallet, refunds it and then fails temporarily, its retry is told that the debit
// has succeeded, although the wallet has its money back. Use a [Transaction] for changes that belong
// together.
//
// The callee remembers the key for the [KeyTTL] of the calling entity, not its own, so that the key
// expires together with that of the outer call. For a reminder, or a stored message without a key,
// it also remembers the key for as long as that can be retried, up to 30 days. A stored message
// with a key that still fails after KeyTTL becomes a dead letter instead of repeating the call.
// [OnActivate] and [OnPresence] run for no call, so their keys do not recognize a repeat.
//
//go:noinline
func (c Ctx) Key(name string) string { return revealCall(c).Key(name) }

// ErrKeyRequired means that a call of a [Method] of a durable entity lacks an idempotency key of its own, although a
// crash would repeat its caller. That caller is a task, a workflow's step, or a method of a durable entity outside a
// [Transaction]. Without a key, the call would take effect twice. With the key of an earlier call to the same entity, it
// would be taken for that call's repeat, and have no effect. In a task or a step, [Op.Tell], [Op.SendDurable] and [Op.SendAt]
// need a key too.
//
// Derive one key for each call from [Ctx.Key] or [TaskKey]. Or use [Repeatable], or declare the callee with [View] if it
// only reads. A method can also use a transaction or [Op.Send].
//
// The caller fails even if it ignores the error. For a method the error is temporary, so that a retry with the same key
// succeeds once the code is fixed. A task or a step ends as after a panic, because a retry would repeat its earlier effects.
const ErrKeyRequired = callerr.ErrKeyRequired

// Repeatable returns a context whose calls need no idempotency key inside a method, a task or a step, because a
// repeat is harmless, as with a call that sets a value. Such a call may take effect several times, also
// after later calls of others. See [ErrKeyRequired].
//
//go:noinline
func Repeatable(ctx context.Context) context.Context { return send.Repeatable(ctx) }
