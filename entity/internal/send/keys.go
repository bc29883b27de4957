package send

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/callers"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// Stamp gives a message the caller and the idempotency key of a context. Without a key it gets a
// nonce, from which the keys of its method's nested calls derive.
func Stamp(ctx context.Context, m *message.Message) {
	m.Caller = extension.CallerOf(ctx)
	m.Key = callers.KeyOf(ctx)
	if m.Key == "" {
		m.Nonce = message.NewNonce()
		return
	}
	m.KeyTTL = lifetimeOf(ctx, m.Key)
	m.Key, m.HTTP = callers.StoredKey(ctx, m.Key)
}

const (
	// maxCoveredRetries bounds the lifetime that the option RetryFor gives to a derived key,
	// because that may be unlimited.
	maxCoveredRetries = 30 * 24 * time.Hour
	// lastRetryMargin covers a message's last attempt, which begins after its time for retries has
	// ended.
	lastRetryMargin = time.Hour
)

// lifetimeOf returns the Message.KeyTTL for a key that is used with ctx. If the callee kept a
// derived key for longer than the outer key lasts, a new call that reuses the outer key would lose
// its nested call. If it kept it for less, a timely retry would repeat that call.
func lifetimeOf(ctx context.Context, key string) time.Duration {
	if !strings.Contains(key, running.DerivedKeyPrefix) {
		return 0
	}
	from := running.Of(ctx)
	if from == nil {
		return 0
	}
	lifetime := cmp.Or(from.Message.KeyTTL, from.Site.Type.Settings.KeyTTL, engine.DefaultKeyTTL)
	if isStoredWithoutKey(from) { // no later call can have its identity, so a longer lifetime is safe
		retries := min(cmp.Or(from.Site.Type.Settings.Retry.RetryFor, inbox.DefaultRetryFor), maxCoveredRetries)
		return max(lifetime, retries+lastRetryMargin)
	}
	return lifetime
}

// mayHaveOutlivedKey reports whether ctx has a derived key that an earlier attempt of c may have
// used, and that may have expired since. That can happen only to a stored message with its own key.
// The time of that attempt is not stored, but it was not before the message was due.
func mayHaveOutlivedKey(ctx context.Context, c *running.Call) bool {
	stored := c.Stored
	if stored == nil || stored.Attempts == 0 || isStoredWithoutKey(c) || ctx.Value(repeatableKey{}) != nil {
		return false
	}
	key := callers.KeyOf(ctx)
	lifetime, due := lifetimeOf(ctx, key), max(stored.Sent, stored.Scheduled())
	return lifetime > 0 && time.Since(time.UnixMicro(due)) >= lifetime
}

// isStoredWithoutKey reports whether the inbox may retry a call that has no idempotency key. A
// direct call counts, because it may run again as a request.
func isStoredWithoutKey(c *running.Call) bool {
	stored := c.Stored
	return c.ResultOf != "" || c.Direct.IsDirect || stored != nil && stored.Key == "" && c.Message.Key == ""
}

type repeatableKey struct{}

// Repeatable returns a context whose nested calls need no key.
func Repeatable(ctx context.Context) context.Context {
	return context.WithValue(ctx, repeatableKey{}, true)
}

func toleratesRepeat(ctx context.Context) bool {
	key := callers.KeyOf(ctx)
	return key != "" || ctx.Value(repeatableKey{}) != nil
}

// checkNestedWrite refuses a call of m that a crash of its calling method, task or step could apply
// twice. c may be nil.
func (c *Client) checkNestedWrite(ctx context.Context, m *spec.Method) error {
	if m.View || !m.Type.Durable || c == nil {
		return nil
	}
	from := c.CallingMethod(ctx)
	if from == nil {
		return c.checkAttemptWrite(ctx, m)
	}
	if c.stores { // a method's durable call is refused elsewhere
		return nil
	}
	commitsSeparately := from.Tx != nil && from.Scope == nil && from.Running()
	if !commitsSeparately {
		return nil
	}
	if mayHaveOutlivedKey(ctx, from) {
		return from.Refuse(fmt.Errorf("%s of %s calls %s of %s: %w", from.Message.Method, from.Site.Name, m.Name, m.Type.Name, inbox.ErrNestedKeyExpired))
	}
	if toleratesRepeat(ctx) {
		return nil
	}
	err := fmt.Errorf(`%w: %s of %s calls %s of %s, which a crash would repeat; use a Transaction or Send, `+
		`or pass entity.WithKey(c, c.Key("name")) with another name for each call, or entity.Repeatable(c) if a repeat is harmless`,
		callerr.ErrKeyRequired, from.Message.Method, from.Site.Name, m.Name, m.Type.Name)
	return from.Refuse(engine.MarkDefect(err))
}

// checkAttemptWrite refuses a call of m, or a message for it, that a repeat of its task or step
// could apply twice. c may be nil.
func (c *Client) checkAttemptWrite(ctx context.Context, m *spec.Method) error {
	if m.View || !m.Type.Durable || c == nil {
		return nil
	}
	attempt := work.Running(ctx)
	if attempt == nil || c.CallingMethod(ctx) != nil || toleratesRepeat(ctx) || m.Type.BuiltIn {
		return nil
	}
	return refuseInAttempt(attempt, fmt.Errorf(`%w: a task or a step calls %s of %s, which a crash would repeat; `+
		`pass entity.WithKey(ctx, entity.TaskKey(ctx)), or entity.Repeatable(ctx) if a repeat is harmless`, callerr.ErrKeyRequired, m.Name, m.Type.Name))
}

// refuseInAttempt fails a call and its task or step.
func refuseInAttempt(a *work.Attempt, err error) error {
	a.Refuse(err)
	return callerr.WithOutcome(err, callerr.NotHandled)
}

// A keyUse is a call with a key that derives from its method, task or step. Its zero value stands
// for any other call.
type keyUse struct {
	among *work.UsedKeys
	work.KeyUse
}

// useKey refuses a second call to one entity with the same derived key, unless the first has
// failed. The entity would take it for a repeat, and do its work only once. Numbering the uses
// instead would apply a retry after a timeout twice. c may be nil.
func (c *Client) useKey(ctx context.Context, m *spec.Method, id string) (keyUse, error) {
	if m.View || !m.Type.Durable || c == nil {
		return keyUse{}, nil
	}
	key := callers.KeyOf(ctx)
	if key == "" {
		return keyUse{}, nil
	}
	from, attempt := c.CallingMethod(ctx), work.Running(ctx)
	use := keyUse{KeyUse: work.KeyUse{Type: m.Type.Name, ID: id, Key: key}}
	isOfAttempt := attempt != nil && attempt.Key != "" && strings.Contains(key, attempt.Key)
	switch {
	case from != nil && strings.Contains(key, running.DerivedKeyPrefix):
		use.among = from.UsedKeys()
	case from == nil && isOfAttempt && !m.Type.BuiltIn: // Troupe repeats its own calls on purpose
		use.among = attempt.UsedKeys()
	}
	if use.among == nil || use.among.Add(use.KeyUse) {
		return use, nil
	}
	err := fmt.Errorf("%w: a second call of %s/%.80s has the key of the first, and would be taken for its repeat; "+
		"give each call its own key, such as one with the index of the loop", callerr.ErrKeyRequired, m.Type.Name, id)
	if from == nil {
		return keyUse{}, refuseInAttempt(attempt, err)
	}
	return keyUse{}, from.Refuse(engine.MarkDefect(err))
}

// end takes the call's error, and returns it. A call that has failed may be repeated.
func (u keyUse) end(err error) error {
	if err != nil && u.among != nil {
		u.among.Remove(u.KeyUse)
	}
	return err
}
